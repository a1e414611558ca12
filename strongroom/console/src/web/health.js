// What needs the operator. Functions over the answers of commands; an answer that is missing is `undefined`. The limits
// are those of the alerts in deploy/prometheus. How safe the data is, `strongroom status` has judged: its `verdict`.

import { bytes, date, duration, percent, plural } from './format.js'

const DAY = 86400e3
const CERTIFICATE_DAYS = 10
const OPERATOR_DAYS = 20
const BACKUP_DAYS = 7
const CLOCK_MS = 10_000
const SILENT_MS = 10_000
const QUOTA_SHARE = 0.9
const FREE_SHARE = 0.15

export const isServing = (disk) => disk.state === 'Serving'
export const isLost = (disk) => ['absent', 'failed', 'stalled'].includes(disk.state_text)

/** The level of a disk's state, for its colour. */
export const diskLevel = (disk) => {
  if (isLost(disk)) return 'bad'
  return disk.state_text === 'serving' && !disk.orphans ? 'good' : 'warn'
}

/** How many disks a profile such as `4+2` needs. */
export const profileDisks = (profile) =>
  profile
    .match(/\d+/g)
    .slice(0, 2)
    .reduce((sum, part) => sum + Number(part), 0)

/** A server as people know it. `of` is anything that has a `node`. */
export const serverName = (of) => of.node_name ?? of.node_text

/** Why a disk is not well. The reason may begin with the id of its server. */
export const whyText = ({ why, node_text, node_name }) =>
  node_name && why.startsWith(`${node_text} `) ? node_name + why.slice(node_text.length) : why

/** What is on disks that are away. */
export const lossText = (content) =>
  content ? `about ${plural(content.shards, 'shard')} (${bytes(content.bytes)})` : 'an unknown number of shards'

/** How many shards wait for a repair, and on how many disks. */
export function backlog(status) {
  const repairs = status?.health?.repairs ?? []
  return {
    shards: repairs.reduce((sum, repair) => sum + repair.shards, 0),
    disks: repairs.filter((repair) => repair.shards).length,
  }
}

function diskFindings(disk, slots, readable) {
  const number = disk.disk_text.replace('disk', '')
  const own = slots?.disks.find((one) => one.disk === disk.disk)
  const place = [serverName(disk), disk.folder, disk.serial && `serial ${disk.serial}`].filter(Boolean).join(', ')
  const detail = [whyText(disk), place].filter(Boolean).join(' · ')
  const found = (level, title, more) => ({ level, title: `${disk.disk_text} ${title}`, detail, disk, ...more })
  const drain = own && !own.draining && own.slots > 0 ? { action: 'drain' } : {}
  const findings = []
  if (isLost(disk) && own?.slots !== 0) {
    const replace = {
      advice: 'Bring it back, or put an empty disk in its place:',
      command: `strongroom disk replace ${number}`,
    }
    // What only this disk has would be lost for good.
    const wait = { advice: 'Bring it back. Do not replace it: some objects need it.' }
    findings.push(found('bad', `is ${disk.state_text}`, readable ? replace : wait))
  }
  if (isLost(disk) && own?.slots === 0 && !own.draining) {
    findings.push(
      found('info', `is ${disk.state_text}, and no data depends on it`, {
        advice: 'Put an empty disk in its place:',
        command: `strongroom disk replace ${number}`,
      }),
    )
  }
  if (disk.state_text === 'read-only')
    findings.push(found('warn', 'takes no writes', { command: `strongroom disk drain ${number}`, ...drain }))
  if (disk.state_text === 'slow')
    findings.push(found('warn', 'is slow', { command: `strongroom disk drain ${number}`, ...drain }))
  if (disk.orphans) {
    findings.push(
      found('warn', 'has shards that belong to no object', {
        advice: 'Find out why first:',
        command: 'strongroom check',
      }),
    )
  }
  if (own?.draining && own.slots === 0) {
    findings.push(
      found('info', 'is drained', {
        detail: place,
        advice: 'Take it out of the cluster:',
        command: `strongroom disk remove ${number}`,
      }),
    )
  }
  return findings
}

/** A class of disks is full on its own, however much room the other one has. */
function fullFindings(status) {
  const serving = status.disks.filter(isServing)
  if (!status.classes) return spaceFindings(serving, 'the space')
  return status.classes.flatMap((of) =>
    spaceFindings(
      serving.filter((disk) => disk.class === of.class),
      `the space on ${of.class_text} disks`,
    ),
  )
}

function spaceFindings(serving, space) {
  const full = serving.filter((disk) => disk.full)
  const free = serving.reduce((sum, disk) => sum + disk.free, 0)
  const all = serving.reduce((sum, disk) => sum + disk.free + disk.used, 0)
  const more = { advice: 'Add disks, then watch the data move:', command: 'strongroom rebalance status' }
  if (full.length) {
    const names = full
      .slice(0, 5)
      .map((disk) => disk.disk_text)
      .join(', ')
    const detail = `${names}${full.length > 5 ? ` and ${full.length - 5} more` : ''}. They take no more data.`
    return [{ level: 'warn', title: `${plural(full.length, 'disk is', 'disks are')} full`, detail, ...more }]
  }
  if (all && free < FREE_SHARE * all) {
    return [
      {
        level: 'warn',
        title: `Only ${percent(free, all)} of ${space} is left`,
        detail: `${bytes(free)} of ${bytes(all)} are free.`,
        ...more,
      },
    ]
  }
  return []
}

/** One item for each server that is away: the cluster misses storage servers, the console also the others. */
function silentFindings(status, scrubs, servers) {
  const silent = new Map()
  const add = (id, name, trouble, detail, level = 'warn') => {
    const number = id.match(/^server(\w+)$/)?.[1]
    const lost = number && {
      advice: 'Start it again. If it is lost for good, see first what that means:',
      command: `strongroom server revoke ${number} --dry-run`,
    }
    if (!silent.has(id)) silent.set(id, { level, title: `${name} ${trouble}`, detail, ...lost })
  }
  for (const away of status?.verdict.servers_away ?? []) {
    const detail = `It has ${plural(away.disks.length, 'disk')} with ${lossText(away.out_of_reach)}.`
    add(away.node_text, serverName(away), away.trouble, detail, 'bad')
  }
  for (const one of scrubs?.silent ?? [])
    add(one.node_text, serverName(one), 'does not answer', `It has ${plural(one.disks.length, 'disk')}.`)
  for (const { id, name, error } of servers ?? []) if (error) add(id, name, 'does not answer', error)
  return [...silent.values()]
}

/** One item for all disks that healing treats alike, and one for groups that are laid out as a last resort. */
function upkeepFindings({ health, shared_servers: shared }) {
  const away = health?.healing?.away.filter(({ state, state_text }) => state_text && state !== 'healed') ?? []
  const findings = [...Map.groupBy(away, (disk) => disk.state_text)].map(([detail, disks]) => {
    const [{ state, disk_text }] = disks
    const goesOn = state === 'healing' || Boolean(state.not_due)
    const what = disks.length === 1 ? disk_text : plural(disks.length, 'disk')
    return { level: goesOn ? 'info' : 'warn', title: `Healing of ${what}${goesOn ? '' : ' waits'}`, detail }
  })
  if (shared && !shared.crowded) {
    findings.push({
      level: 'info',
      title: `${plural(shared.groups, 'group keeps', 'groups keep')} up to ${shared.shards} shards on one server`,
      detail: `They can spread once there are ${shared.servers_needed} storage servers.`,
    })
  }
  return findings
}

function metadataFindings(members) {
  return members.flatMap((member) => {
    const number = member.node_text.replace('server', '')
    const found = (title, detail, command) => ({
      level: 'warn',
      title: `Metadata server ${member.node_name ?? number} ${title}`,
      detail,
      command,
    })
    const findings = []
    if (member.silent_ms === null || member.silent_ms > SILENT_MS) {
      const since =
        member.silent_ms === null
          ? 'It has not answered since the leader was elected.'
          : `It last answered ${duration(member.silent_ms / 1000)} ago.`
      findings.push(
        found(
          'does not answer',
          `${since} Start it again; if it is lost, replace it.`,
          `strongroom metadata remove ${number}`,
        ),
      )
    }
    if (member.full) findings.push(found('has a full disk', 'Make room on its disk.'))
    if (Math.abs(member.clock_ahead_ms ?? 0) > CLOCK_MS) {
      findings.push(
        found('has a wrong clock', `It is ${duration(Math.abs(member.clock_ahead_ms) / 1000)} off. Set it right.`),
      )
    }
    return findings
  })
}

/** All certificates whose end is known, the first to end first: `{ name, ends, renew }`. */
export function certificates(operators, servers) {
  const known = []
  for (const operator of operators ?? []) {
    if (operator.withdrawn || operator.expires < Date.now()) continue
    const role = operator.role.toLowerCase()
    const command = `strongroom certificate --role ${role} --node ${operator.number} --data DIR --out ${role}-${operator.number}.pem`
    known.push({ name: `${role} ${operator.number}`, ends: operator.expires, days: OPERATOR_DAYS, command })
  }
  for (const server of servers ?? []) {
    for (const { labels, value } of server.all('strongroom_certificate_expires_timestamp_seconds')) {
      const name = labels.certificate === 'own' ? server.name : `${server.name}, ${labels.certificate.toUpperCase()}`
      known.push({ name, ends: value * 1000, days: CERTIFICATE_DAYS })
    }
  }
  // An operator's newer certificate counts.
  const last = new Map()
  for (const one of known) if (!(last.get(one.name)?.ends > one.ends)) last.set(one.name, one)
  return [...last.values()].sort((a, b) => a.ends - b.ends)
}

/** When the newest backup of the metadata was written; 0: never; undefined: no metadata server answers. */
export function lastBackup(status, servers) {
  const metrics = (servers ?? []).flatMap((server) => server.all('strongroom_metadata_backup_timestamp_seconds'))
  const times = metrics.map(({ value }) => 1000 * value)
  const ofLeader = status?.health?.recovery?.backups
  if (ofLeader) times.push(ofLeader.newest?.written ?? 0)
  return times.length ? Math.max(...times) : undefined
}

/** One item for each limit that is almost reached. `kind` is the command that sets it. */
function quotaFindings(kind, name, shown, { quota, usage }) {
  const near = quotaShares(quota, usage.Counted).filter(({ share }) => share >= QUOTA_SHARE)
  return near.map(({ limit, share }) => ({
    level: 'warn',
    title: `${shown} has used ${percent(share, 1)} of its quota of ${limit}`,
    detail: `Uploads are refused${share < 1 ? ' when it is used up' : ''}. Raise it, or delete objects:`,
    command: `strongroom ${kind} quota ${name} --${limit} ${limit === 'bytes' ? 'SIZE' : 'NUMBER'}`,
  }))
}

/** The used share of each limit. Unfinished uploads and what data set versions keep count, too. */
function quotaShares(quota, used) {
  if (!used) return []
  const parts = {
    bytes: used.bytes + (used.upload_bytes ?? 0) + (used.kept_bytes ?? 0),
    objects: used.versions + (used.kept_versions ?? 0),
  }
  const limits = Object.keys(parts).filter((limit) => typeof quota[limit] === 'number')
  return limits.map((limit) => ({ limit, share: quota[limit] ? parts[limit] / quota[limit] : 1 }))
}

/** The used share of a quota, undefined without one. */
export function quotaShare(quota, used) {
  const shares = quotaShares(quota, used).map(({ share }) => share)
  return shares.length ? Math.max(...shares) : undefined
}

const ORDER = { bad: 0, warn: 1, info: 2 }

/** What needs the operator, the most urgent first: `{ level, title, detail, advice?, command?, action?, disk? }`. */
export function findings({ status, slots, scrubs, members, level, servers, listed, operators, buckets, tenants }) {
  const all = []
  if (status) {
    if (status.health?.tolerates < 0) {
      all.push({
        level: 'bad',
        title: 'Some objects cannot be read',
        detail: status.disks.every(isServing)
          ? 'All disks serve, so their shards are lost. List the objects:'
          : 'Bring back the offline disks. List the objects:',
        command: 'strongroom unreadable ls',
      })
    }
    if (status.refused) all.push({ level: 'bad', title: 'Uploads are refused', detail: status.refused })
    // Without an answer of the metadata servers, it is not known.
    const readable = status.health !== null && !(status.health.tolerates < 0)
    const away = new Set(status.verdict.servers_away.map(({ node_text }) => node_text))
    const disks = status.disks.filter((disk) => !away.has(disk.node_text))
    all.push(...disks.flatMap((disk) => diskFindings(disk, slots, readable)), ...fullFindings(status))
    all.push(...upkeepFindings(status))
    for (const server of status.metadata.filter((server) => server.stopped)) {
      all.push({
        level: 'bad',
        title: `Metadata server ${server.node_name ?? server.node} has stopped`,
        detail: server.stopped,
      })
    }
    all.push(...(status.warnings ?? []).map((warning) => ({ level: 'warn', ...warning })))
    all.push(...(status.notes ?? []).map((note) => ({ level: 'info', ...note })))
  }
  for (const { disk_text, why } of slots?.waiting ?? [])
    all.push({ level: 'warn', title: `Slots of ${disk_text} cannot move`, detail: why })
  all.push(...silentFindings(status, scrubs, servers))
  all.push(...metadataFindings(members ?? []))
  for (const of of tenants ?? []) all.push(...quotaFindings('tenant', of.tenant, `Tenant ${of.tenant}`, of))
  for (const of of buckets ?? []) all.push(...quotaFindings('bucket', of.bucket.name, `Bucket ${of.bucket.name}`, of))
  for (const server of listed?.filter((server) => server.held && !server.removed) ?? []) {
    all.push({
      level: 'warn',
      title: `${serverName(server)} is kept out since the metadata was restored`,
      detail: 'If you know it, let it in:',
      command: `strongroom server admit ${server.node_text.replace('server', '')}`,
    })
  }
  for (const { name, ends, days, command } of certificates(operators, servers)) {
    if (ends - Date.now() < days * DAY) {
      const detail = command
        ? 'In the folder of a metadata server, make another:'
        : 'It renews itself while its server reaches the metadata servers; see its log.'
      all.push({
        level: ends < Date.now() ? 'bad' : 'warn',
        title: `The certificate of ${name} ends on ${date(ends)}`,
        detail,
        command,
      })
    }
  }
  const backup = lastBackup(status, servers)
  if (backup !== undefined && backup < Date.now() - BACKUP_DAYS * DAY) {
    const title = backup
      ? `The last backup of the metadata is from ${date(backup)}`
      : 'There is no backup of the metadata'
    all.push({
      level: 'warn',
      title,
      detail: 'If all metadata servers were lost, so would be all data:',
      command: `strongroom metadata backup ${date(Date.now())}`,
    })
  }
  const known = Object.values(level?.known ?? {})
  if (known.length && known.every((highest) => highest > level.level)) {
    all.push({
      level: 'info',
      title: 'New functions can be switched on',
      detail: 'All metadata servers run a newer build. This cannot be undone:',
      command: 'strongroom metadata raise',
    })
  }
  return all.sort((a, b) => ORDER[a.level] - ORDER[b.level])
}
