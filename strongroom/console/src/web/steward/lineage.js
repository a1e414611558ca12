// A version between its ancestors and its descendants, in columns by distance.
//
// A line joins neighbouring columns, and leads from left to right. Other inputs are named in words.

import { ask } from '../calls.js'
import { h, svg } from '../dom.js'
import { bytes, count, plural } from '../format.js'
import { command, problem, quiet, section } from '../ui.js'
import { link, source } from './places.js'
import { watch } from './watch.js'

/** Beside the column of the version itself. */
const MOST_COLUMNS = 4
const MOST_ROWS = 8
/** The share of a column's width on each side of a version, as in the style sheet. */
const MARGIN = 0.09
/** What a cluster says that has no lineage yet. A page gets the message of a refusal, and not its code. */
const BEFORE_UPGRADE = /has not reached feature level|is not implemented|is of an older build/

/** `{ drawing, labels }`. The page's banner must have these labels. */
export function lineage(place, identity) {
  const { bucket, version } = place
  const answer = ask('dataset', { bucket, version, query: { lineage: '' } })
  if (answer.error && !BEFORE_UPGRADE.test(answer.error)) {
    return { drawing: section('Lineage', problem(answer, 'It is not known')) }
  }
  const { ancestors = [], descendants = [], is_cut_short } = answer.value ?? {}
  if (!identity || ancestors.length + descendants.length === 0) return {}

  const inputs = ancestors.filter((it) => it.distance === 1).map((it) => it.identity)
  const columns = arrange({ identity, name: source(place), inputs, distance: 0 }, ancestors, descendants)
  const drawn = columns.flatMap((it) => it.versions)
  const labels = labelsOf(drawn.toSorted((a, b) => a.distance - b.distance))
  const missing = labels.find((it) => !it.value)
  if (missing) return { drawing: section('Lineage', problem(missing, 'The label of a related version is not known')) }

  const left = ancestors.length + descendants.length + 1 - drawn.length
  const more = `${is_cut_short ? 'At least ' : ''}${plural(left, 'more version is', 'more versions are')} not drawn.`
  return {
    labels: [...new Set(labels.map((it) => it.value))],
    drawing: section(
      'Lineage',
      quiet('Each version was made from those that its lines lead to on the left.'),
      graph(columns, drawn),
      left > 0 && [
        quiet(`${more} Open a version to go on from there, or list them:`),
        command(`strongroom dataset show s3://${bucket} ${version}`),
      ],
    ),
  }
}

/** The nearest columns, from left to right. An ancestor's `step` is negative. */
function arrange(own, ancestors, descendants) {
  const sides = [Map.groupBy(ancestors, (it) => -it.distance), Map.groupBy(descendants, (it) => it.distance)]
  const nearest = sides.flatMap((it) => [...it]).sort(([a], [b]) => Math.abs(a) - Math.abs(b))
  const columns = [{ step: 0, versions: [own] }]
  for (const [step, all] of nearest.slice(0, MOST_COLUMNS)) {
    const inner = columns.at(step < 0 ? 0 : -1).versions
    // In the order of their neighbours, so that few lines cross. Those without a line come last.
    const rank = (it) => {
      const at = inner.findIndex((other) => (step < 0 ? isInput(it, other) : isInput(other, it)))
      return at < 0 ? MOST_ROWS : at
    }
    const versions = Object.values(Object.groupBy(all, rank)).flat().slice(0, MOST_ROWS)
    columns.splice(step < 0 ? 0 : columns.length, 0, { step, versions })
  }
  return columns
}

const isInput = (input, of) => of.inputs.includes(input.identity)

function placeOf(name) {
  const [, bucket, version] = name.match(/^(.*)--(v\d+)$/)
  return { page: 'about', bucket, version }
}

/** All versions of a bucket have its label, so one of them is asked. The page closes if a label changes. */
function labelsOf(versions) {
  const named = versions.filter((it) => it.name)
  return [...Map.groupBy(named, (it) => placeOf(it.name).bucket).values()].map(([{ name }]) => {
    const label = ask('label', { bucket: name })
    if (label.value) watch({ bucket: name }, label.value)
    return label
  })
}

function graph(columns, drawn) {
  const title = (step) => (step ? `${plural(Math.abs(step), 'step')} ${step < 0 ? 'before' : 'after'}` : 'This version')
  const lists = columns.map(({ step, versions }, at) => {
    const items = versions.map((it) => item(it, step, columns[at - 1]?.versions ?? [], drawn))
    return [h('h3', {}, title(step)), h('ul', {}, items)]
  })
  return h(
    'div',
    { class: 'scroll', role: 'group', 'aria-label': 'Ancestors and descendants', tabindex: 0 },
    h('div', { class: 'lineage', style: { '--columns': columns.length } }, lines(columns), lists),
  )
}

function lines(columns) {
  const middle = (row, all) => (row + 0.5) / all.length
  const paths = columns.slice(1).flatMap(({ versions }, at) =>
    versions.map((it, row) =>
      columns[at].versions.map((input, inputRow, before) => {
        const [x, from, to] = [at + 1, middle(inputRow, before), middle(row, versions)]
        const d = `M${x - MARGIN} ${from}C${x} ${from} ${x} ${to} ${x + MARGIN} ${to}`
        return isInput(input, it) && svg('path', { d })
      }),
    ),
  )
  return svg('svg', { viewBox: `0 0 ${columns.length} 1`, preserveAspectRatio: 'none', 'aria-hidden': 'true' }, paths)
}

function item(it, step, before, drawn) {
  const note = (text, more) => h('small', more, text)
  if (!it.name) {
    return h('li', { class: 'nameless' }, it.identity, note('Removed, hidden from you, or at another site'))
  }
  const inputs = drawn.filter((input) => isInput(input, it))
  const { joined, apart } = Object.groupBy(inputs, (input) => (before.includes(input) ? 'joined' : 'apart'))
  const names = (all) => all.map((input) => input.name ?? input.identity).join(', ')
  const size = () => (it.bytes === null ? 'size not counted' : `${plural(it.objects, 'object')}, ${bytes(it.bytes)}`)
  return h(
    'li',
    { 'aria-current': step === 0 && 'true' },
    step === 0 ? it.name : [link(placeOf(it.name), it.name), note(size())],
    it.erasures > 0 && h('span', { class: 'state warn' }, `${count(it.erasures)} erased`),
    joined && note(`From ${names(joined)}`, { class: 'unseen' }),
    apart && note(`${joined ? 'Also from' : 'From'} ${names(apart)}`),
    step > 0 && inputs.length === 0 && note('From a version that is not drawn'),
    it.unversioned && note('Has read data that was no version'),
    it.incomplete && note('Its inputs are not all known'),
  )
}
