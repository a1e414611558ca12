// Buckets: whose they are, how much is in them, the data set versions of each, and where they were sent.

import { read } from '../cluster.js'
import { h } from '../dom.js'
import { bytes, count, date, duration, percent, plural } from '../format.js'
import { quotaShare } from '../health.js'
import { command, details, heading, meter, problem, quiet, section, share, table } from '../ui.js'
import { version } from './version.js'

const labelOf = (thing) => thing.label_name ?? thing.label_text

function quota({ quota, quota_text, usage }) {
  const used = quotaShare(quota, usage.Counted)
  if (used === undefined) return h('span', { class: 'quiet' }, quota_text)
  return share(used, 1, used >= 0.9 ? 'warn' : 'plain', ` of ${quota_text}`)
}

const COLUMNS = [
  {
    title: 'Bucket',
    value: ({ bucket }) => bucket.name,
    show: ({ bucket }) => h('a', { href: `#/buckets/${encodeURIComponent(bucket.name)}` }, bucket.name),
  },
  { title: 'Owner', value: ({ bucket }) => bucket.owner_text },
  { title: 'Label', value: ({ bucket }) => labelOf(bucket) },
  {
    title: 'Size',
    value: (row) => row.bytes ?? 0,
    show: (row) => (row.usage.Counted ? bytes(row.bytes) : 'counting'),
    number: true,
  },
  {
    title: 'Objects',
    value: (row) => row.objects ?? 0,
    show: (row) => (row.usage.Counted ? count(row.objects) : 'counting'),
    number: true,
  },
  { title: 'Quota', value: (row) => quotaShare(row.quota, row.usage.Counted) ?? 0, show: quota, number: true },
  { title: 'Created', value: ({ bucket }) => bucket.created, show: ({ bucket }) => date(bucket.created) },
]

function byOwner(buckets) {
  const owners = Map.groupBy(buckets, ({ bucket }) => bucket.owner_text)
  const sum = (buckets, name) => buckets.reduce((all, bucket) => all + (bucket[name] ?? 0), 0)
  const rows = [...owners].map(([owner, buckets]) => ({
    owner,
    buckets: buckets.length,
    bytes: sum(buckets, 'bytes'),
    objects: sum(buckets, 'objects'),
  }))
  const most = Math.max(...rows.map((row) => row.bytes))
  const columns = [
    { title: 'User', value: (row) => row.owner },
    {
      title: 'Size',
      value: (row) => row.bytes,
      show: (row) => [meter(row.bytes, most), ` ${bytes(row.bytes)}`],
      number: true,
    },
    { title: 'Objects', value: (row) => row.objects, show: (row) => count(row.objects), number: true },
    { title: 'Buckets', value: (row) => row.buckets, show: (row) => count(row.buckets), number: true },
  ]
  return table('owners', { columns, rows, what: 'users', sort: 1, descending: true })
}

export function buckets(_, name, versionName) {
  if (versionName) return version(name, versionName)
  if (name) return one(name)
  const buckets = read('bucket ls', { every: 10 })
  if (!buckets.value) return [heading('Buckets'), problem(buckets, 'The buckets are not known')]
  const all = buckets.value
  return [
    heading(
      'Buckets',
      `${plural(all.length, 'bucket')}, ${bytes(all.reduce((sum, bucket) => sum + (bucket.bytes ?? 0), 0))}`,
    ),
    problem(buckets, 'The buckets'),
    all.length > 0 && section('Who uses how much', byOwner(all)),
    section(
      'All buckets',
      table('buckets', { columns: COLUMNS, rows: all, what: 'buckets', sort: 3, descending: true }),
    ),
  ]
}

const versionColumns = (bucket) => [
  {
    title: 'Version',
    value: (version) => version.name,
    show: ({ name }) => h('a', { href: `#/buckets/${[bucket, name].map(encodeURIComponent).join('/')}` }, name),
  },
  {
    title: 'Keys that begin with',
    value: (version) => version.prefix ?? 'all',
    show: (version) => version.prefix ?? h('span', { class: 'quiet' }, 'all'),
  },
  {
    title: 'Size',
    value: (version) => version.size?.bytes ?? 0,
    show: (version) => (version.size ? bytes(version.size.bytes) : '–'),
    number: true,
  },
  {
    title: 'Kept only for it',
    value: (version) => version.own?.bytes ?? 0,
    show: (version) => bytes(version.own?.bytes ?? 0),
    number: true,
  },
  { title: 'Made', value: (version) => version.created, show: (version) => date(version.created) },
]

const EXPORTS = [
  { title: 'Transfer', value: (sent) => sent.number, show: (sent) => `${sent.number}`, number: true },
  { title: 'Version', value: (sent) => sent.version, show: (sent) => `v${sent.version}` },
  { title: 'To', value: (sent) => sent.site },
  { title: 'Exported', value: (sent) => sent.exported, show: (sent) => date(sent.exported) },
  {
    title: 'Receipt',
    value: (sent) => sent.confirmed ?? 0,
    show: (sent) => (sent.confirmed ? date(sent.confirmed) : h('span', { class: 'quiet' }, 'none')),
  },
]

const lag = ({ site, lag_bytes, lacks_more, lag_seconds }) => [
  `Replicated to ${site}`,
  `lacks ${lacks_more ? 'at least ' : ''}${bytes(lag_bytes)} of the last ${duration(lag_seconds)}`,
]

function one(name) {
  const answer = read('bucket stat', { argument: name, every: 10 })
  const back = h('p', {}, h('a', { href: '#/buckets' }, '← All buckets'))
  if (!answer.value) return [back, heading(name), problem(answer, 'The bucket is not known')]
  return [
    back,
    heading(name),
    problem(answer, 'The bucket'),
    answer.value.map((found) => described(found, answer.value.length)),
  ]
}

function described({ bucket, usage, quota, quota_text, key, lifecycle, datasets, transfers }, buckets) {
  const used = usage.Counted
  const facts = [
    ['Owner', bucket.owner_text],
    ['Label', labelOf(bucket)],
    ['Objects', used ? `${count(used.objects)}, ${bytes(used.bytes)}` : 'still being counted'],
    ['Versions', used && used.versions > used.objects && count(used.versions)],
    ['Unfinished uploads', used?.uploads && `${count(used.uploads)}, ${bytes(used.upload_bytes ?? 0)}`],
    ['Kept for data sets', used?.kept_bytes && bytes(used.kept_bytes)],
    [
      'Quota',
      quotaShare(quota, used) === undefined ? quota_text : `${quota_text}, ${percent(quotaShare(quota, used), 1)} used`,
    ],
    ['Coding', bucket.profile_text],
    ['Disks', { 1: 'flash', 2: 'spinning' }[bucket.profile?.class]],
    ['Encryption key', `version ${key.present}`],
    ['Lifecycle rules', lifecycle && `${count(lifecycle.removed)} removed, ${bytes(lifecycle.bytes)} deleted`],
    ['Created', bucket.created_text],
    ['Mirror of', transfers?.mirror && (transfers.mirror.site ?? 'no site yet')],
    ...(transfers?.replications ?? []).map(lag),
  ]
  return [
    buckets > 1 && h('h2', {}, `${bucket.id_text}, ${labelOf(bucket)}`),
    details(facts),
    section(
      'Data set versions',
      datasets
        ? table(`versions-${bucket.id}`, { columns: versionColumns(bucket.name), rows: datasets, what: 'versions' })
        : quiet('Not known: the gateway does not list them.'),
    ),
    transfers?.exports.length > 0 &&
      section(
        'Sent to other sites',
        table(`exports-${bucket.id}`, { columns: EXPORTS, rows: transfers.exports, what: 'transfers' }),
      ),
    section('Limit it', command(`strongroom bucket quota ${bucket.name} --bytes SIZE`)),
  ]
}
