// What has failed, what the cluster has done, and what operators have changed.

import { read } from '../cluster.js'
import { h } from '../dom.js'
import { relative } from '../format.js'
import { heading, icon, problem, section, state, table } from '../ui.js'

const LEVELS = { failure: 'warn', recovery: 'good', action: 'info', change: 'info' }
const FILTERS = [
  ['Failures', 'failure'],
  ['Recoveries', 'recovery'],
  ['Actions', 'action'],
  ['Changes', 'change'],
].map(([name, kind]) => ({ name, keeps: (event) => event.kind === kind }))

const newest = (count) => read('events', { argument: count, every: 10 })

/** The last few, for the first page. */
export function latestEvents() {
  const line = ({ kind, time, text }) =>
    h('li', {}, icon(LEVELS[kind]), h('span', { class: 'quiet' }, relative(time)), h('span', {}, text))
  const events = newest(5).value ?? []
  return (
    events.length > 0 &&
    section(h('a', { href: '#/events' }, 'Events'), h('ul', { class: 'lines events' }, events.toReversed().map(line)))
  )
}

export function events() {
  const answer = newest(1000)
  const columns = [
    { title: 'Time', value: (event) => event.number, show: (event) => event.time_text },
    {
      title: 'Kind',
      value: (event) => event.kind,
      show: ({ kind }) => state(LEVELS[kind] === 'info' ? 'busy' : LEVELS[kind], kind),
    },
    { title: 'Event', value: (event) => event.text },
  ]
  return [
    heading('Events', 'The last thousand'),
    problem(answer, 'The events'),
    answer.value &&
      table('events', { columns, rows: answer.value, what: 'events', descending: true, filters: FILTERS }),
  ]
}
