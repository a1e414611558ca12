// What has changed from one version to another, and both sides of one change.

import { ask, call, once } from '../calls.js'
import { redraw } from '../cluster.js'
import { h } from '../dom.js'
import { bytes, count, visible } from '../format.js'
import { button, field } from '../forms.js'
import { command, heading, problem, quiet, section, state, table } from '../ui.js'
import { link, source } from './places.js'
import { preview } from './preview.js'
import { choices, manifest, versions } from './sets.js'
import { watch } from './watch.js'

const ENOUGH = 1000
const LEVELS = { added: 'good', changed: 'busy', removed: 'bad' }

async function differences(bucket, { from, to, after = '' }, signal) {
  const changes = []
  while (typeof after === 'string' && changes.length < ENOUGH) {
    const page = await call('dataset', { bucket, version: to, query: { since: from, order: 'any', after } }, signal)
    changes.push(...page.changes)
    after = page.next
  }
  return { changes, after }
}

function sides(bucket, tags, key) {
  const both = tags.map((version) => {
    const name = source({ bucket, version })
    const answer = ask('list', { bucket: name, prefix: key, most: 1 })
    const found = answer.value?.files.find((it) => it.key === key)
    return { version, answer, file: found && { ...found, bucket: name } }
  })
  const side = ({ version, answer, file }, at) =>
    h(
      'div',
      { class: 'preview stack' },
      h('h3', {}, version, file && `, ${bytes(file.size)}`),
      problem(answer, 'It is not known'),
      answer.value && (file ? preview(file, both[1 - at].file) : quiet('It has no such file.')),
    )
  return [h('h2', {}, visible(key)), h('div', { class: 'columns' }, both.map(side))]
}

export function compare(place, values) {
  const { bucket } = place
  const all = versions(bucket)
  if (!all.value) return [heading('Compare'), problem(all, 'The versions are not known')]
  if (all.value.length < 2) return [heading('Compare'), quiet('This takes two versions.')]
  values.to ??= place.to ?? all.value[0].tag
  values.from ??= place.from ?? all.value[1].tag
  const { from, to } = values
  const asked = { from, to, after: from === place.from && to === place.to ? place.after : undefined }
  const found = once(asked, (signal) => differences(bucket, asked, signal))
  if (found.value) for (const version of [from, to]) watch({ bucket: source({ bucket, version }) })
  const { changes = [], after } = found.value ?? {}
  const chosen = changes.find((it) => it.key === values.key) ?? changes.find((it) => it.change === 'changed')
  const choose = (key) => {
    values.key = key
    document.getElementById('sides').scrollIntoView({ block: 'start' })
    redraw()
  }
  const columns = [
    {
      title: 'File',
      value: (it) => it.key,
      show: ({ key }) => button(visible(key), () => choose(key), { class: 'plain' }),
    },
    { title: 'Change', value: (it) => it.change, show: (it) => state(LEVELS[it.change], it.change) },
    { title: 'What differs', value: (it) => it.what?.join(', ') ?? '' },
  ]
  const filters = Object.keys(LEVELS).map((name) => ({ name, keeps: (it) => it.change === name }))
  const choice = (name, title) => field(values, name, title, { choices: choices(all.value) })
  return [
    heading('Compare'),
    h(
      'div',
      { class: 'form' },
      choice('from', 'From'),
      choice('to', 'To'),
      command(`strongroom dataset diff s3://${bucket} ${from} ${to}`),
    ),
    h('section', { id: 'sides' }, chosen && sides(bucket, [from, to], chosen.key)),
    section(
      after || asked.after ? `${count(changes.length)} of the changes` : 'All changes',
      problem(found, 'They are not known'),
      found.value && table('changes', { columns, rows: changes, what: 'changes', filters }),
      after && h('p', {}, link({ ...place, from, to, after }, 'Further changes →')),
    ),
    manifest(values, bucket, to),
  ]
}
