// Servers of every role: whether they answer, which build they run, and when their certificates end.

import { h } from '../dom.js'
import { bytes, count, date, duration, plural, relative } from '../format.js'
import { certificates, serverName } from '../health.js'
import { heading, problem, quiet, section, state, table } from '../ui.js'

function metadata(members, level) {
  if (!members.value) return problem(members, 'The metadata servers are not known')
  const silent = (member) => member.silent_ms === null || member.silent_ms > 10_000
  const follows = (member) => (member.voter ? 'votes' : member.reader ? 'only reads' : 'catches up')
  const role = (member) => (member.leader ? 'leads' : follows(member))
  const columns = [
    { title: 'Server', value: serverName },
    {
      title: 'State',
      value: (member) => (silent(member) ? 'silent' : role(member)),
      show: (member) => (silent(member) ? state('bad', 'does not answer') : state('good', role(member))),
    },
    {
      title: 'Behind by',
      value: (member) => member.behind,
      show: (member) => plural(member.behind, 'entry', 'entries'),
      number: true,
    },
    {
      title: 'Clock',
      value: (member) => member.clock_ahead_ms ?? 0,
      show: (member) => `${count(member.clock_ahead_ms ?? 0)} ms`,
      number: true,
    },
    { title: 'Address', value: (member) => member.address },
  ]
  return [
    problem(members, 'The metadata servers'),
    table('members', { columns, rows: members.value, what: 'metadata servers' }),
    level.value && quiet(`The cluster is at feature level ${level.value.level}.`),
  ]
}

function processes(metrics, servers, listed) {
  if (!servers) return problem(metrics, 'The servers are not known')
  const one = (server, metric) => server.all(metric)[0]?.value
  const info = (server) => server.all('strongroom_server_info')[0]?.labels ?? {}
  const versions = new Set(servers.map((server) => info(server).version).filter(Boolean))
  const started = (server) => one(server, 'process_start_time_seconds')
  const columns = [
    { title: 'Server', value: (server) => server.name },
    { title: 'Role', value: (server) => info(server).role ?? '' },
    {
      title: 'State',
      value: (server) => server.error ?? 'answers',
      show: (server) =>
        server.error ? [state('bad', 'does not answer'), h('small', {}, server.error)] : state('good', 'answers'),
    },
    { title: 'Version', value: (server) => info(server).version ?? '' },
    {
      title: 'Running for',
      value: (server) => Date.now() / 1000 - (started(server) ?? 0),
      show: (server) => (started(server) ? duration(Date.now() / 1000 - started(server)) : '–'),
      number: true,
    },
    {
      title: 'Memory',
      value: (server) => one(server, 'process_resident_memory_bytes') ?? 0,
      show: (server) => (server.error ? '–' : bytes(one(server, 'process_resident_memory_bytes') ?? 0)),
      number: true,
    },
  ]
  const asked = new Set(servers.map((server) => server.id))
  const others = (listed ?? []).filter(
    (server) => !server.removed && server.role !== 'Metadata' && !asked.has(server.node_text),
  )
  return [
    problem(metrics, 'The servers'),
    versions.size > 1 &&
      h(
        'p',
        { class: 'unknown' },
        `Servers run different versions: ${[...versions].sort().join(', ')}. Restart those with the older one.`,
      ),
    table('servers', { columns, rows: servers, what: 'servers' }),
    others.length > 0 &&
      h(
        'p',
        { class: 'quiet' },
        `Not asked, since the connection file does not name their admin addresses: ${others.map(serverName).join(', ')}.`,
      ),
  ]
}

function ends(operators, servers) {
  const known = certificates(operators.value, servers)
  const level = ({ ends, days }) => (ends < Date.now() ? 'bad' : ends - Date.now() < days * 86400e3 ? 'warn' : 'good')
  const columns = [
    { title: 'Ends', value: (one) => one.ends, show: (one) => date(one.ends) },
    { title: 'Of', value: (one) => one.name },
    { title: 'State', value: (one) => one.ends, show: (one) => state(level(one), relative(one.ends)) },
  ]
  return [
    problem(operators, 'The certificates of operators'),
    table('certificates', { columns, rows: known, what: 'certificates' }),
  ]
}

export const servers = ({ members, level, metrics, servers, listed, operators }) => [
  heading('Servers'),
  section('Metadata servers', metadata(members, level)),
  section('Processes', processes(metrics, servers, listed.value)),
  section('Certificates', ends(operators, servers)),
]
