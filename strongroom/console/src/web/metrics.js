// The metrics of all servers, and how they have changed while the console was open.
//
//     strongroom metrics --all --> servers: name, all(metric)
//                                  points:  speeds and times between two answers, for the charts

const SAMPLE = /^(\w+)(?:\{(.*)\})? (\S+)$/
const LABEL = /(\w+)="((?:[^"\\]|\\.)*)"/g
const READS = /^(Get|Head)Object$/
const WRITES = /^(PutObject|UploadPart|PostObject)$/
/** An hour, with an answer every ten seconds. */
const MOST_POINTS = 360
const KEPT = 'strongroom-points'

let points = JSON.parse(sessionStorage.getItem(KEPT) ?? '[]')
let last

/** The servers in an answer. */
export function parse(text) {
  const servers = []
  let metrics
  for (const line of text.split('\n')) {
    if (/^# (HELP|TYPE) /.test(line) || !line) continue
    if (line.startsWith('# no answer: ')) servers.at(-1).error = line.slice(13)
    else if (line.startsWith('# ')) {
      const found = new Map()
      metrics = found
      servers.push({ name: line.slice(2), all: (metric) => found.get(metric) ?? [] })
    } else {
      const [, name, labels = '', value] = line.match(SAMPLE) ?? []
      if (!name) continue
      if (!metrics.has(name)) metrics.set(name, [])
      metrics.get(name).push({
        labels: Object.fromEntries([...labels.matchAll(LABEL)].map((found) => found.slice(1))),
        value: Number(value),
      })
    }
  }
  return servers
}

/** How much each counter of a server has grown. A restarted process counts from 0. */
function growth(server, before, metric) {
  const key = ({ labels }) => JSON.stringify(labels)
  const earlier = new Map(before.all(metric).map((sample) => [key(sample), sample.value]))
  return server.all(metric).map((sample) => {
    const from = earlier.get(key(sample)) ?? 0
    return { labels: sample.labels, value: sample.value < from ? sample.value : sample.value - from }
  })
}

const sum = (samples) => samples.reduce((all, { value }) => all + value, 0)

/** The time within which a share of the requests was answered, as Prometheus's `histogram_quantile` has it. */
export function quantile(share, buckets) {
  const bounds = new Map()
  for (const { labels, value } of buckets) {
    const bound = labels.le === '+Inf' ? Infinity : Number(labels.le)
    bounds.set(bound, (bounds.get(bound) ?? 0) + value)
  }
  const sorted = [...bounds].sort(([a], [b]) => a - b)
  const all = sorted.at(-1)?.[1]
  if (!all) return null
  const at = sorted.findIndex(([, number]) => number >= share * all)
  const [above, number] = sorted[at]
  const [below, fewer] = at > 0 ? sorted[at - 1] : [0, 0]
  return above === Infinity ? below : below + ((above - below) * (share * all - fewer)) / (number - fewer || 1)
}

function point(servers, before, seconds, at) {
  const grown = (metric) =>
    servers.flatMap((server) => {
      const earlier = before.find(({ name }) => name === server.name)
      return earlier && !server.error && !earlier.error ? growth(server, earlier, metric) : []
    })
  const times = grown('strongroom_gateway_first_byte_seconds_bucket')
  const requests = grown('strongroom_gateway_requests_total')
  const of = (operations) => times.filter(({ labels }) => operations.test(labels.operation))
  const failed = requests.filter(({ labels }) => labels.status.startsWith('5'))
  return {
    at,
    received: sum(grown('strongroom_gateway_received_bytes_total')) / seconds,
    sent: sum(grown('strongroom_gateway_sent_bytes_total')) / seconds,
    requests: sum(requests) / seconds,
    failed: sum(failed) / seconds,
    read: quantile(0.5, of(READS)),
    slowRead: quantile(0.99, of(READS)),
    write: quantile(0.5, of(WRITES)),
    slowWrite: quantile(0.99, of(WRITES)),
    repaired: sum(grown('strongroom_repair_bytes_total')) / seconds,
    repairedShards: sum(grown('strongroom_repair_shards_total')) / seconds,
  }
}

/** The servers of an answer. Each new answer adds a point to the charts. */
export function observe({ value, at }) {
  if (!value) return undefined
  if (last?.at === at) return last.servers
  const servers = parse(value)
  // Without any answer, the rates are not known. They are not zero.
  const answers = (all) => all.some(({ error }) => !error)
  if (last && at > last.at && answers(servers) && answers(last.servers)) {
    points = [...points, point(servers, last.servers, (at - last.at) / 1000, at)].slice(-MOST_POINTS)
    sessionStorage.setItem(KEPT, JSON.stringify(points))
  }
  last = { at, servers }
  return servers
}

export const history = () => points
