// Throughput and latency, as the gateways measure them.

import { chart } from '../chart.js'
import { h } from '../dom.js'
import { bytes, latency } from '../format.js'
import { history } from '../metrics.js'
import { heading, problem } from '../ui.js'

const speed = (value) => `${bytes(value)}/s`
const rate = (value) => `${value < 10 ? value.toFixed(1) : Math.round(value)}/s`

const CHARTS = [
  {
    title: 'Throughput',
    lines: [
      ['sent', 'read'],
      ['received', 'written'],
    ],
    format: speed,
    binary: true,
  },
  {
    title: 'Requests',
    lines: [
      ['requests', 'all'],
      ['failed', 'failed in the cluster'],
    ],
    format: rate,
  },
  {
    title: 'Time to first byte of reads',
    lines: [
      ['read', 'median'],
      ['slowRead', 'slowest 1 %'],
    ],
    format: latency,
  },
  {
    title: 'Upload latency',
    lines: [
      ['write', 'median'],
      ['slowWrite', 'slowest 1 %'],
    ],
    format: latency,
  },
  { title: 'Repairs', lines: [['repaired', 'rebuilt']], format: speed, binary: true },
]

export function performance({ metrics, servers, status }) {
  // The process of `dev` has all roles, and its metrics name only one.
  const checked = status.value?.checkup?.gateways.map(({ node_text }) => node_text)
  const isGateway = ({ id, all }) =>
    all('strongroom_server_info')[0]?.labels.role === 'gateway' || checked?.includes(id)
  const gateways = checked && servers?.filter((server) => isGateway(server) && !server.error)
  return [
    heading('Performance', 'Since the console was opened, up to an hour. Prometheus keeps more.'),
    problem(metrics, 'The metrics'),
    gateways?.length === 0 && h('p', { class: 'unknown' }, 'No gateway answers.'),
    h(
      'div',
      { class: 'columns' },
      CHARTS.map((one) => chart({ points: history(), ...one })),
    ),
  ]
}
