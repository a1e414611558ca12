// What has changed from one version to another, and how one file has changed.
//
// What the steward chooses is kept in the place, so that it is there again after going back.

import { ask, call } from '../calls.js'
import { redraw } from '../cluster.js'
import { h } from '../dom.js'
import { bytes, count, plural, visible } from '../format.js'
import { button, field, form } from '../forms.js'
import { command, heading, problem, quiet, section, state, table } from '../ui.js'
import { source } from './places.js'
import { isRead, kindOf, preview, scrolling, warning } from './preview.js'
import { contains, scan } from './scan.js'
import { choices, manifest, versions } from './sets.js'
import { watch } from './watch.js'

/** Of each kind of change. All are counted. */
const MAX_LISTED = 3000
const LEVELS = { added: 'good', changed: 'busy', removed: 'bad' }
const KINDS = Object.keys(LEVELS)

const zeros = () => Object.fromEntries(KINDS.map((kind) => [kind, 0]))
const sum = (numbers) => Object.values(numbers).reduce((all, it) => all + it)

function allChanges({ bucket, from, to, search = '' }) {
  const start = { totals: zeros(), fitting: zeros(), changes: [] }
  return scan({ from, to, search }, start, async ({ totals, fitting, changes }, after, signal) => {
    const query = { since: from, order: 'any', after: after ?? '' }
    const page = await call('dataset', { bucket, version: to, query }, signal)
    for (const it of page.changes) {
      totals[it.change]++
      if (contains(it.key, search) && ++fitting[it.change] <= MAX_LISTED) changes.push(it)
    }
    return page.next ?? null
  })
}

function lineTable(lines) {
  const reached = { old: 0, new: 0 }
  const row = (line) => {
    const isAfterGap = ['old', 'new'].some((side) => line[side] > reached[side] + 1)
    for (const side of ['old', 'new']) reached[side] = line[side] ?? reached[side]
    const [kind, sign] = line.old && line.new ? [] : line.old ? ['removed', '−'] : ['added', '+']
    const cells = [line.old, line.new, sign, kind ? h('mark', {}, line.text) : line.text]
    return h(
      'tr',
      { class: [kind, isAfterGap && 'gap'].filter(Boolean).join(' ') },
      cells.map((it) => h('td', {}, it)),
    )
  }
  return h('div', { class: 'difference', ...scrolling('The lines that differ') }, h('table', {}, lines.map(row)))
}

function difference({ lines, removed, added, other_ends, compared_lines, is_rough, damage }) {
  const shown = lines.filter((it) => !it.old || !it.new).length
  const isWhole = compared_lines === null
  const equal = isWhole ? 'The texts are equal.' : 'These lines are equal.'
  return [
    damage && warning(`Damaged: ${damage}`),
    !isWhole && warning(`Only the first ${plural(compared_lines, 'line')} could be compared. The rest may differ.`),
    is_rough && warning('The comparison took too long, so some equal lines may count as changed.'),
    removed + added > 0 && quiet(`${plural(removed, 'line')} removed, ${count(added)} added.`),
    other_ends > 0 && quiet(`Only the line end differs in ${plural(other_ends, 'line')}.`),
    removed + added + other_ends === 0 && quiet(equal),
    shown < removed + added && quiet(`Only ${count(shown)} of the changed lines are shown.`),
    lines.length > 0 && lineTable(lines),
  ]
}

function sides(bucket, tags, key) {
  const both = tags.map((version) => {
    const name = source({ bucket, version })
    const answer = ask('list', { bucket: name, prefix: key, most: 1 })
    const found = answer.value?.files.find((it) => it.key === key)
    return { version, answer, file: found && { ...found, bucket: name } }
  })
  const title = h('h2', {}, visible(key))
  if (both.some(({ answer }) => !answer.value && !answer.error)) return [title, problem({})]
  const name = ({ version, file }) => (file ? `${version}, ${bytes(file.size)}` : version)
  const files = both.map((it) => it.file)
  if (files.every(Boolean) && !['image', 'audio'].includes(kindOf({ key }))) {
    const answer = ask('difference', { old: files[0], new: files[1] })
    // `null`: they are no texts.
    if (answer.value !== null) {
      if (!files.every((it) => isRead(answer, it))) return [title, problem(answer, 'The difference is not known')]
      return [title, h('h3', {}, both.map(name).join(' → ')), difference(answer.value)]
    }
  }
  const side = (it) =>
    h(
      'div',
      { class: 'preview stack' },
      h('h3', {}, name(it)),
      problem(it.answer, 'It is not known'),
      it.answer.value && (it.file ? preview(it.file) : quiet('It has no such file.')),
    )
  return [title, h('div', { class: 'columns' }, both.map(side))]
}

function list(place, values, { found: { totals, fitting, changes }, isDone }) {
  const choose = (key) => {
    place.key = key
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
  const isCut = changes.length < sum(fitting)
  // Their numbers count the rows, and would look like totals.
  const filters = isDone && !isCut ? KINDS.map((name) => ({ name, keeps: (it) => it.change === name })) : []
  values.search ??= place.search ?? ''
  const search = () => Object.assign(place, { search: values.search })
  const title = isCut || place.search ? `${count(changes.length)} of the changes` : 'All changes'
  return section(
    isDone ? title : 'Changes so far',
    isCut && quiet(`The list has at most ${count(MAX_LISTED)} changes of each kind.`),
    (isCut || place.search) &&
      form(values, 'Search all changes', search, field(values, 'search', 'Names that contain')),
    (isDone || sum(totals) > 0) && table('changes', { columns, rows: changes, what: 'changes', filters }),
  )
}

export function compare(place, values) {
  const { bucket } = place
  const all = versions(bucket)
  if (!all.value) return [heading('Compare'), problem(all, 'The versions are not known')]
  if (all.value.length < 2) return [heading('Compare'), quiet('This takes two versions.')]
  place.to ??= all.value[0].tag
  place.from ??= all.value[1].tag
  const { from, to } = place
  const scanned = allChanges(place)
  const { found, isDone, error } = scanned
  if (isDone || sum(found.totals) > 0) for (const version of [from, to]) watch({ bucket: source({ bucket, version }) })
  const chosen = found.changes.find((it) => it.key === place.key) ?? found.changes.find((it) => it.change === 'changed')
  const totals = KINDS.map((kind) => `${count(found.totals[kind])} ${kind}`).join(', ')
  const choice = (name, title) => field(place, name, title, { choices: choices(all.value) })
  return [
    heading('Compare'),
    h(
      'div',
      { class: 'form' },
      choice('from', 'From'),
      choice('to', 'To'),
      command(`strongroom dataset diff s3://${bucket} ${from} ${to}`),
    ),
    error
      ? warning(`The totals are not known: ${error}`)
      : h('p', { role: 'status' }, isDone ? `Files: ${totals}.` : `Comparing… So far: ${totals}.`),
    h('section', { id: 'sides' }, chosen && sides(bucket, [from, to], chosen.key)),
    list(place, values, scanned),
    manifest(values, bucket, to),
  ]
}
