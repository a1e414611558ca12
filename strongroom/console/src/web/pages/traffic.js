// Who uses what right now, and the weights and ceilings that are set.

import { read } from '../cluster.js'
import { bytes, count } from '../format.js'
import { command, heading, problem, section, state, table } from '../ui.js'

const rate = (number) => (number > 0 && number < 10 ? number.toFixed(1) : count(number))
const figure = (title, field, format) => ({
  title,
  value: (row) => row[field] ?? 0,
  show: (row) => (row[field] === null ? 'none' : format(row[field])),
  number: true,
})
const condition = (row) => [row.waits && 'waits', row.at_ceiling && 'rate limited'].filter(Boolean).join(', ')

/** Buckets at different labels may have the same name. */
function bucketText({ bucket, bucket_id }) {
  if (bucket_id === null) return '–'
  return bucket ? `${bucket} (bucket${bucket_id})` : `bucket${bucket_id}`
}

const USER = {
  title: 'User',
  value: (row) => (row.kind === 'role' ? `role ${row.user}` : (row.user ?? `anonymous of ${row.tenant_text}`)),
}
const TENANT = { title: 'Tenant', value: (row) => row.tenant_text }
const BUCKET = { title: 'Bucket', value: bucketText }
const JOB = { title: 'Job', value: (row) => row.job || '–' }
const FIGURES = [
  figure('Read/s', 'read_bytes', bytes),
  figure('Written/s', 'written_bytes', bytes),
  figure('Requests/s', 'requests', rate),
  figure('Refused/s', 'refused', rate),
  { title: 'State', value: condition, show: (row) => condition(row) && state('warn', condition(row)) },
]
const SHARES = [
  { title: 'Holder', value: (row) => row.holder },
  figure('Weight', 'weight', count),
  figure('Limit in bytes/s', 'bytes', bytes),
  figure('Limit in requests/s', 'requests', count),
]

function busiest(title, what, rows, names) {
  const columns = [...names, ...FIGURES]
  const options = { columns, rows, what: `busy ${what}`, sort: names.length, descending: true }
  return section(title, table(`traffic-${what}`, options))
}

export function traffic() {
  const answer = read('top', { every: 3 })
  const top = answer.value
  const leftOut = top?.left_out > 0 ? ` The ${count(top.left_out)} quietest jobs are left out.` : ''
  return [
    heading('Traffic', top && !answer.error && `Means of the last ${top.seconds} seconds, at all gateways.${leftOut}`),
    problem(answer, 'Traffic'),
    top && [
      busiest('Users', 'users', top.users, [USER, TENANT]),
      busiest('Buckets', 'buckets', top.buckets, [BUCKET]),
      busiest('Jobs', 'jobs', top.jobs, [JOB, USER, BUCKET]),
      section(
        'Weights and rate limits',
        table('shares', { columns: SHARES, rows: top.shares, what: 'weights or rate limits' }),
        command('strongroom share set --user NAME --weight 3'),
      ),
    ],
  ]
}
