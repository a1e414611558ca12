// The background jobs that work, wait or fail.

import { read } from '../cluster.js'
import { duration, plural } from '../format.js'
import { serverName } from '../health.js'
import { problem, quiet, section, state, table } from '../ui.js'

// The most urgent first.
const LEVELS = { panicked: 'warn', failing: 'warn', retrying: 'warn', waiting: 'busy', working: 'busy' }

const COLUMNS = [
  {
    title: 'State',
    value: (job) => Object.keys(LEVELS).indexOf(job.state),
    show: (job) => state(LEVELS[job.state], job.state),
  },
  { title: 'Job', value: (job) => job.name },
  { title: 'Server', value: (job) => job.server },
  { title: 'For', value: (job) => job.seconds, show: (job) => duration(job.seconds), number: true },
  { title: 'Detail', value: (job) => job.note ?? (LEVELS[job.state] === 'warn' ? job.last_error.text : '') },
]

export function jobs() {
  const answer = read('jobs', { every: 10 })
  if (!answer.value) return section('Jobs', problem(answer, 'Jobs are not known'))
  const all = answer.value.flatMap((one) => (one.jobs ?? []).map((job) => ({ ...job, server: serverName(one) })))
  const rows = all.filter((job) => job.state !== 'idle')
  const unknown = answer.value.filter((one) => !one.jobs).map(serverName)
  return section(
    'Jobs',
    problem(answer, 'Jobs'),
    rows.length > 0 && table('jobs', { columns: COLUMNS, rows, what: 'jobs' }),
    quiet(`${plural(all.length - rows.length, 'job is', 'jobs are')} idle.`),
    unknown.length > 0 && quiet(`The jobs of ${unknown.join(', ')} are not known.`),
  )
}
