// What a takedown list matches in this data set. Operators erase it.

import { call } from '../calls.js'
import { h } from '../dom.js'
import { plural, visible } from '../format.js'
import { button, dropZone, outcome, save } from '../forms.js'
import { command, heading, quiet, section, state, table } from '../ui.js'

const LEVELS = {
  found: 'busy',
  'shard found, member not checked': 'busy',
  'erased before': 'good',
  'not found': 'warn',
  'has another or no known sum': 'bad',
  'another spelling stays': 'bad',
  'in another bucket': 'warn',
}

function matches(bucket, { entries, not_checked, has_md5, file, not_saved }) {
  const result = (it) => {
    if (it.bucket !== bucket) return 'in another bucket'
    if (it.missed.length) return it.sum ? 'has another or no known sum' : 'another spelling stays'
    if (it.found_in.length) return it.member ? 'shard found, member not checked' : 'found'
    return it.is_erased ? 'erased before' : 'not found'
  }
  const named = (it) =>
    visible(it.sum ?? `${it.bucket === bucket ? '' : `${it.bucket}/`}${it.key}${it.member ? `: ${it.member}` : ''}`)
  const columns = [
    { title: 'Line', value: (it) => it.line, number: true },
    {
      title: 'Names',
      value: named,
      show: (it) => [named(it), h('small', {}, visible([...(it.sum ? it.found_as : []), ...it.missed].join(', ')))],
    },
    { title: 'Result', value: result, show: (it) => state(LEVELS[result(it)], result(it)) },
    { title: 'In', value: (it) => it.found_in.join(', ') },
  ]
  const filters = Object.keys(LEVELS).map((name) => ({ name, keeps: (it) => result(it) === name }))
  return [
    section(
      'What it matches',
      table('matches', { columns, rows: entries, what: 'lines', filters }),
      not_checked > 0 &&
        h('p', { class: 'why' }, `Not checked, since the sum is not known: ${plural(not_checked, 'object')}.`),
      has_md5 && quiet('No MD5 finds an object under a named key or a client’s key.'),
      entries.some((it) => it.sum) &&
        h(
          'p',
          { class: 'why' },
          'A sum finds only whole objects of this data set, also in the saved list. Name a member of a shard by its key and member.',
        ),
      quiet('Only operators search old object versions and copies, and look for a named member.'),
    ),
    section(
      'For the operators',
      file
        ? [
            quiet('The saved list has every line, found or not. Two operators approve it, each in their own console.'),
            h(
              'p',
              {},
              button('Save the list', () => save('erase-list.csv', `\ufeff${file}`), { class: 'primary' }),
            ),
          ]
        : h('p', { class: 'why' }, `The list cannot be saved: ${not_saved}.`),
      command(
        `strongroom destroy begin --reason REASON --erase-list ${file ? 'erase-list.csv' : `FILE --in ${bucket}`} --dry-run`,
      ),
      entries.some((it) => it.member) && [
        h(
          'p',
          { class: 'why' },
          'Only the named members go, so name every file of a sample. After the approval and its waiting time, the erasure waits until you rewrite the shards:',
        ),
        command(`strongroom dataset redact s3://${bucket}`),
      ],
    ),
  ]
}

export function takedown({ bucket }, values) {
  const match = async (list) => {
    values.found = undefined
    values.found = await call('match', { bucket, list })
  }
  return [
    heading('Take down'),
    quiet(
      'Each line has a SHA-256, an MD5, or a key without the data set’s name, such as train/1.jpg. Members of shards need a CSV with the headings key and member.',
    ),
    dropZone(values, 'Takedown list', match),
    outcome(values),
    values.found && matches(bucket, values.found),
  ]
}
