// The owner's report: who has read a data set, by person and day.

import { call, once } from '../calls.js'
import { redraw } from '../cluster.js'
import { h } from '../dom.js'
import { bytes, count, date, visible } from '../format.js'
import { button, field, save } from '../forms.js'
import { bars, command, heading, problem, quiet, section, table } from '../ui.js'
import { source } from './places.js'
import { versions } from './sets.js'

// It never varies, or it would tell that there were such requests.
const OMITTED =
  'This report omits requests from above your label, from keys that cannot see the bucket, and without a valid signature, as well as operators’ commands, reads of copies, and reads from a mount’s cache.'
const PERIODS = ['7', '30', '90', '365'].map((days) => [days, `the last ${days} days`])
const BARS = 14

const counted = (title, name, show = count) => ({
  title,
  value: (it) => it[name],
  show: (it) => show(it[name]),
  number: true,
})
const COLUMNS = [
  { title: 'Day (UTC)', value: (it) => it.day },
  { title: 'Person', value: (it) => visible(it.person) },
  counted('Reads', 'reads'),
  counted('Bytes', 'bytes', bytes),
  counted('Listings and lookups', 'lookups'),
  counted('Refused or failed', 'refused'),
]

function chart(rows, by, order, part) {
  const sum = (some, name) => some.reduce((all, it) => all + it[name], 0)
  const groups = [...Map.groupBy(rows, (it) => it[by])]
  const all = groups.map(([name, some]) => [visible(name), sum(some, 'reads'), bytes(sum(some, 'bytes'))]).sort(order)
  return bars(`Reads by ${by}${all.length > BARS ? `: the ${part} ${BARS}` : ''}`, all.slice(0, BARS))
}

function report({ at, rows, csv, gaps }) {
  return [
    gaps.map((it) => h('p', { class: 'why' }, it)),
    section(
      'By person and day',
      quiet(`As of ${date(at)} ${at.toISOString().slice(11, 19)} UTC`),
      rows.length > 0 &&
        h(
          'div',
          { class: 'columns' },
          chart(rows, 'person', (a, b) => b[1] - a[1], 'top'),
          chart(rows, 'day', (a, b) => b[0].localeCompare(a[0]), 'last'),
        ),
      table('readers', { columns: COLUMNS, rows, what: 'recorded reads', descending: true }),
      h(
        'p',
        {},
        button('Download as CSV', () => save('readers.csv', `\ufeff${csv}`)),
      ),
    ),
  ]
}

export function readers({ bucket }, values) {
  if (!values.days) Object.assign(values, { days: '30', version: '' })
  const name = source({ bucket, version: values.version })
  const filter = { bucket: name, days: +values.days }
  const refresh = () => {
    values.turn = (values.turn ?? 0) + 1
    redraw()
  }
  // An earlier filter that is chosen again gets a new report too.
  const answer = once(['readers', filter, values.turn], async (signal) => ({
    at: new Date(),
    ...(await call('readers', filter, signal)),
  }))
  const parts = [['', 'the bucket and all versions'], ...(versions(bucket).value ?? []).map(({ tag }) => [tag, tag])]
  const since = date(Date.now() - (values.days - 1) * 86_400_000)
  return [
    heading('Who has read it?'),
    h(
      'div',
      { class: 'form', oninput: refresh },
      field(values, 'version', 'Of', { choices: parts }),
      field(values, 'days', 'In', { choices: PERIODS }),
      button('Refresh', refresh),
    ),
    quiet(OMITTED),
    problem(answer, 'The report is not known'),
    answer.value && report(answer.value),
    command(`strongroom audit report --as-owner --dataset ${name} --reads --since ${since}`),
  ]
}
