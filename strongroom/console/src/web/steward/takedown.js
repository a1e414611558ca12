// What a takedown list comes to in this data set. Operators erase it.

import { call } from '../calls.js'
import { h } from '../dom.js'
import { attempt, button, dropZone, outcome, save } from '../forms.js'
import { resolution } from '../resolution.js'
import { command, heading, quiet, section } from '../ui.js'

function handOver(bucket, { file, refusal, has_members }) {
  if (!file) return h('p', { class: 'failed' }, `The list cannot be saved: ${refusal}.`)
  return [
    quiet('The saved list has every line, found or not. One operator asks for it, and a second one approves it.'),
    h(
      'p',
      {},
      button('Save the list', () => save('erase-list.csv', `\ufeff${file}`), { class: 'primary' }),
    ),
    command('strongroom destroy begin --reason REASON --erase-list erase-list.csv --dry-run'),
    has_members && [
      h(
        'p',
        { class: 'why' },
        'Only the named members go, so name every file of a sample. After the approval and its waiting time, the erasure waits until you rewrite the shards:',
      ),
      command(`strongroom dataset redact s3://${bucket}`),
    ],
  ]
}

export function takedown({ bucket }, values) {
  const match = async (list, with_related = false) => {
    Object.assign(values, { found: undefined, list })
    values.found = await call('match', { bucket, list, with_related })
  }
  return [
    heading('Take down'),
    quiet(
      'Each line has a SHA-256, an MD5, a folder such as author-7/, or a key without the data set’s name, such as train/1.jpg. Members of shards need a CSV with the headings key and member.',
    ),
    dropZone(values, 'Takedown list', match),
    outcome(values),
    values.found && [
      section(
        'What goes, and what stays',
        resolution(values.found, () => attempt(values, () => match(values.list, true))),
        quiet(
          'Copies above your label go too, and are not shown. Equal objects are searched in your own data sets. A sum finds only whole objects of this one.',
        ),
      ),
      section('For the operators', handOver(bucket, values.found)),
    ],
  ]
}
