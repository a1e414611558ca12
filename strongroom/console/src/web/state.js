// The answers that every page needs, and what follows from them.

import { read } from './cluster.js'
import { findings } from './health.js'
import { observe } from './metrics.js'

/** What may need the operator unnoticed while an answer is missing or old. */
const SUBJECTS = {
  status: 'the status',
  slots: 'moves',
  scrubs: 'scrubs',
  members: 'metadata servers',
  metrics: 'metrics',
  listed: 'servers',
  operators: 'certificates of operators',
  buckets: 'quotas of buckets',
  tenants: 'quotas of tenants',
}

/** Metrics have servers by their ids. The servers of one machine share its name, so the role follows. */
function withNames(servers, listed) {
  const named = (listed ?? []).filter((server) => server.node_name)
  const names = new Map(named.map((one) => [one.node_text, `${one.node_name}/${one.role?.toLowerCase() ?? 'server'}`]))
  return servers?.map((server) => ({ ...server, id: server.name, name: names.get(server.name) ?? server.name }))
}

/** Asks for them, the urgent ones more often. */
export function needed() {
  const answers = {
    status: read('status', { every: 5 }),
    slots: read('rebalance status', { every: 10 }),
    scrubs: read('scrub status', { every: 20 }),
    members: read('metadata status', { every: 15 }),
    metrics: read('metrics', { every: 10 }),
    level: read('metadata level', { every: 300 }),
    listed: read('server ls', { every: 60 }),
    operators: read('operator ls', { every: 300 }),
    buckets: read('bucket ls', { every: 30 }),
    tenants: read('tenant ls', { every: 30 }),
  }
  const servers = withNames(observe(answers.metrics), answers.listed.value)
  const values = Object.fromEntries(Object.entries(answers).map(([name, { value }]) => [name, value]))
  const unknown = Object.keys(SUBJECTS).filter((name) => answers[name].error)
  return {
    ...answers,
    servers,
    findings: findings({ ...values, servers }),
    unknown: unknown.map((name) => SUBJECTS[name]),
    isLoading: Object.values(answers).some(({ value, error }) => value === undefined && !error),
  }
}
