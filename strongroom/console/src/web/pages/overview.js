// Is my data safe? What needs me? And in short, what the other pages say.

import { drain } from '../actions.js'
import { chart } from '../chart.js'
import { h } from '../dom.js'
import { bytes, count, date, duration, latency, percent, plural, relative, time } from '../format.js'
import { backlog, certificates, diskLevel, isServing, lastBackup, lossText } from '../health.js'
import { history } from '../metrics.js'
import { command, fact, icon, meter, problem, quiet, section } from '../ui.js'
import { diskMap, racksOf } from './disks.js'
import { latestEvents } from './events.js'
import { healing, repair } from './work.js'

function safetyBanner({ value: status, error, at }) {
  if (error) {
    const last = status && `What follows is from ${time(at)}.`
    const title = h('h1', { tabindex: -1 }, 'The state is not known')
    return h(
      'div',
      { class: 'safety warn' },
      icon('warn'),
      h('div', {}, title, h('p', {}, error), last && h('p', {}, last)),
    )
  }
  const { level, title, text, out_of_reach } = status.verdict
  return h(
    'div',
    { class: `safety ${level}` },
    icon(level),
    h(
      'div',
      {},
      h('h1', { tabindex: -1 }, title),
      h('p', {}, text),
      out_of_reach?.shards > 0 &&
        h('p', {}, h('strong', {}, 'Missing: '), `${lossText(out_of_reach)} on disks that are offline.`),
      status.refused && h('p', {}, h('strong', {}, 'No uploads: '), status.refused),
      healing(status),
      backlog(status).shards > 0 && repair(status),
    ),
  )
}

function facts(status, buckets) {
  const serving = status.disks.filter(isServing)
  const used = serving.reduce((sum, disk) => sum + disk.used, 0)
  const all = serving.reduce((sum, disk) => sum + disk.used + disk.free, 0)
  const objects = buckets?.reduce((sum, bucket) => sum + (bucket.objects ?? 0), 0)
  const stored = buckets?.reduce((sum, bucket) => sum + (bucket.bytes ?? 0), 0)
  return h(
    'dl',
    { class: 'facts' },
    fact('Disks serving', `${count(serving.length)} of ${count(status.disks.length)}`),
    fact(
      'Space used',
      percent(used, all),
      meter(used, all, used > 0.85 * all ? 'warn' : 'plain'),
      h('small', {}, `${bytes(all - used)} free on the disks`),
    ),
    ...(status.classes ?? (status.capacity ? [status] : [])).map(({ capacity, class_text }) =>
      fact(
        class_text ? `Room on ${class_text} disks` : 'Room for objects',
        bytes(capacity.usable_free),
        h('small', {}, `of ${bytes(capacity.usable)} after coding`),
      ),
    ),
    buckets && fact('Stored by users', bytes(stored), h('small', {}, plural(objects, 'object'))),
    fact('Coding', status.profile_text, h('small', {}, 'data + parity')),
  )
}

const finding = (status, slots) => (found) =>
  h(
    'li',
    { class: found.level },
    icon(found.level),
    h(
      'div',
      {},
      h('h3', {}, found.title),
      h('p', {}, found.detail, found.advice && [found.detail && h('br'), found.advice]),
      found.command && command(found.command),
      found.action === 'drain' &&
        slots &&
        h(
          'button',
          { type: 'button', onclick: () => drain(found.disk, status, slots) },
          `Drain ${found.disk.disk_text}…`,
        ),
    ),
  )

const MOST_FINDINGS = 20
const MOST_SERVERS = 16

function needs({ findings, unknown, isLoading, status, slots }) {
  const shown = findings.slice(0, MOST_FINDINGS)
  const more = findings.length - shown.length
  return section(
    'What needs you',
    shown.length > 0 && h('ul', { class: 'findings' }, shown.map(finding(status.value, slots.value))),
    unknown.length > 0 && problem({ error: unknown.join(', ') }, 'Not known'),
    shown.length + unknown.length === 0 &&
      (isLoading
        ? problem({})
        : h('p', { class: 'nothing' }, icon('good'), ' Nothing. The cluster looks after itself.')),
    more > 0 && quiet(`And ${count(more)} more; the pages of disks and servers have them all.`),
  )
}

/** A line for each kind of work: what it is, how it stands. */
function upkeep({ status, slots, scrubs, servers, operators, members }) {
  const lines = []
  const line = (level, name, text, page = 'work') =>
    lines.push(h('li', {}, icon(level), h('a', { href: `#/${page}` }, name), h('span', {}, text)))
  if (slots.value) {
    const draining = slots.value.disks.filter((disk) => disk.draining && disk.slots > 0).length
    const text = slots.value.moving ? `${plural(slots.value.moving, 'slot is', 'slots are')} moving` : 'nothing moves'
    line(
      slots.value.waiting?.length ? 'warn' : 'good',
      'Moves',
      draining ? `${text}, ${plural(draining, 'disk is', 'disks are')} being drained` : text,
    )
  }
  if (scrubs.value) {
    const found = scrubs.value.disks.reduce((sum, disk) => sum + disk.found, 0)
    const never = scrubs.value.disks.filter((disk) => disk.ended === null).length
    const oldest = Math.min(...scrubs.value.disks.map((disk) => disk.ended ?? Infinity))
    const text = never
      ? `the first round runs on ${plural(never, 'disk')}`
      : `all disks were read since ${date(oldest)}`
    line(
      found ? 'warn' : 'good',
      'Scrubs',
      found ? `${plural(found, 'damaged or missing shard')} found in the current rounds` : text,
    )
  }
  const backup = lastBackup(status.value, servers)
  if (backup !== undefined) {
    line(
      Date.now() - backup < 7 * 86400e3 ? 'good' : 'warn',
      'Backups',
      backup ? `the newest was written ${relative(backup)}` : 'there is none',
    )
  }
  const [first] = certificates(operators.value, servers)
  if (first) {
    const soon = first.ends - Date.now() < first.days * 86400e3
    line(
      soon ? 'warn' : 'good',
      'Certificates',
      `the first to end is that of ${first.name}, ${relative(first.ends)}`,
      'servers',
    )
  }
  if (members.value) {
    const voters = members.value.filter((member) => member.voter).length
    const silent = members.value.filter((member) => member.silent_ms === null || member.silent_ms > 10_000).length
    const agreed =
      voters > 2
        ? `${voters} servers agree, and ${Math.floor((voters - 1) / 2)} may fail`
        : 'none of the servers may fail: three bear a loss'
    line(
      silent || voters < 3 ? 'warn' : 'good',
      'Metadata',
      silent ? `${silent} of ${members.value.length} servers do not answer` : agreed,
      'servers',
    )
  }
  return lines.length > 0 && section('Upkeep', h('ul', { class: 'lines' }, lines))
}

function largest(buckets) {
  const sorted = [...buckets].filter((bucket) => bucket.bytes).sort((a, b) => b.bytes - a.bytes)
  const bar = ({ bucket, bytes: size, objects }) =>
    h(
      'li',
      {},
      h('a', { href: `#/buckets/${encodeURIComponent(bucket.name)}` }, bucket.name),
      h('span', { class: 'quiet' }, bucket.owner_text),
      meter(size, sorted[0].bytes),
      h('span', { class: 'number', title: plural(objects, 'object') }, bytes(size)),
    )
  return sorted.length > 0 && section('Largest buckets', h('ul', { class: 'bars' }, sorted.slice(0, 6).map(bar)))
}

export function overview(state) {
  const { status, buckets } = state
  if (!status.value)
    return status.error
      ? safetyBanner(status)
      : [h('h1', { tabindex: -1, class: 'unseen' }, 'Overview'), problem(status)]
  const disks = status.value.disks
  const bad = disks.filter((disk) => diskLevel(disk) !== 'good').length
  const points = history()
  return [
    safetyBanner(status),
    facts(status.value, buckets.value),
    needs(state),
    latestEvents(),
    disks.length > 0 &&
      section(
        h('a', { href: '#/disks' }, 'Disks'),
        h(
          'p',
          { class: 'quiet' },
          bad
            ? `${plural(bad, 'disk needs', 'disks need')} attention.`
            : status.error
              ? 'All were serving.'
              : 'All serve, with room for more.',
        ),
        diskMap(disks, state.slots.value, racksOf(state.listed.value), MOST_SERVERS),
      ),
    h('div', { class: 'columns' }, upkeep(state), buckets.value && largest(buckets.value)),
    section(
      h('a', { href: '#/performance' }, 'Performance'),
      h(
        'div',
        { class: 'columns' },
        chart({
          title: 'Throughput',
          points,
          lines: [
            ['sent', 'read'],
            ['received', 'written'],
          ],
          format: (value) => `${bytes(value)}/s`,
          binary: true,
        }),
        chart({
          title: 'Time to first byte',
          points,
          lines: [
            ['read', 'median of reads'],
            ['slowRead', 'slowest 1 %'],
          ],
          format: latency,
        }),
      ),
    ),
    points.length > 1 && quiet(`Since the console was opened, ${duration((Date.now() - points[0].at) / 1000)} ago.`),
  ]
}
