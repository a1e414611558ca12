// Disks by server: which are slow, full or away, and what to do with one.

import { drain, scrub, stopDrain } from '../actions.js'
import { h } from '../dom.js'
import { bytes, count, date, percent, plural } from '../format.js'
import { diskLevel, isLost, serverName, whyText } from '../health.js'
import { command, details, heading, problem, section, share, state, table } from '../ui.js'

const slotsOf = (slots) => new Map(slots?.disks.map((disk) => [disk.disk, disk]))
const serverOf = (disk) => serverName(disk) ?? 'this server'
/** The rack of each server that stands in one, from the list of all servers. */
export const racksOf = (listed) =>
  new Map((listed ?? []).filter((server) => server.rack).map((server) => [serverName(server), server.rack]))
const used = (disk) => disk.used / (disk.used + disk.free || 1)

function stateText(disk, own) {
  if (!own?.draining) return disk.state_text
  const drain = own.slots ? 'draining' : 'drained'
  return disk.state_text === 'serving' ? drain : `${disk.state_text}, ${drain}`
}

/** A disk that cannot be asked reports zeros. */
const figure = (disk, text) => (isLost(disk) && !(disk.shards || disk.used || disk.free) ? 'not known' : text)

const levelOf = (disk, own) => (own?.draining && !isLost(disk) ? 'busy' : diskLevel(disk))

/**
 * A square for each disk, by server and rack. The table says the same to those who do not see it. Of more than `most`
 * servers, those with disks that need attention are shown.
 */
export function diskMap(disks, slots, racks, most = Infinity) {
  const own = slotsOf(slots)
  let servers = [...Map.groupBy(disks, serverOf)]
  if (servers.length > most) {
    const bad = ([, disks]) => disks.filter((disk) => diskLevel(disk) !== 'good').length
    servers = servers.sort((a, b) => bad(b) - bad(a)).slice(0, most)
  }
  const rackOf = ([name]) => racks.get(name) ?? ''
  servers = servers.sort((a, b) => rackOf(a).localeCompare(rackOf(b)))
  const square = (disk) => {
    const moving = own.get(disk.disk)
    const title = `${disk.disk_text}: ${stateText(disk, moving)}, ${percent(disk.used, disk.used + disk.free)} used`
    return h(
      'a',
      { class: `disk ${levelOf(disk, moving)}`, href: `#/disks/${disk.disk_text}`, tabindex: -1, title },
      h('span', { style: { height: `${100 * used(disk)}%` } }),
    )
  }
  const server = ([name, disks]) =>
    h(
      'div',
      { class: 'server' },
      h('span', {}, racks.has(name) ? `${racks.get(name)}: ${name}` : name),
      h('div', {}, disks.map(square)),
    )
  return h('div', { class: 'map', 'aria-hidden': 'true' }, servers.map(server))
}

function legend() {
  const levels = [
    ['good', 'serves'],
    ['warn', 'slow, full or read-only'],
    ['bad', 'offline'],
    ['busy', 'being drained'],
  ]
  return h(
    'p',
    { class: 'key', 'aria-hidden': 'true' },
    levels.map(([level, text]) => h('span', {}, h('i', { class: `disk ${level}` }), text)),
  )
}

function usage(disk) {
  const all = disk.used + disk.free
  if (!all) return '–'
  return share(disk.used, all, disk.full ? 'warn' : 'plain')
}

const FILTERS = [
  { name: 'Offline', keeps: isLost },
  { name: 'Slow', keeps: (disk) => disk.state_text === 'slow' },
  { name: 'Full', keeps: (disk) => disk.full },
  { name: 'Read-only', keeps: (disk) => disk.state_text === 'read-only' },
]

export function disks({ status, slots, scrubs, listed }, chosen) {
  if (!status.value) return [heading('Disks'), problem(status, 'The disks are not known')]
  const { disks } = status.value
  const disk = chosen && disks.find((disk) => disk.disk_text === chosen)
  const racks = racksOf(listed.value)
  if (disk) return one(disk, status, slots, scrubs, racks)
  const own = slotsOf(slots.value)
  const servers = new Set(disks.map(serverOf)).size
  const columns = [
    {
      title: 'Disk',
      value: (disk) => disk.disk_text,
      show: (disk) => h('a', { href: `#/disks/${disk.disk_text}` }, disk.disk_text),
    },
    {
      title: 'State',
      value: (disk) => stateText(disk, own.get(disk.disk)),
      show: (disk) => state(levelOf(disk, own.get(disk.disk)), stateText(disk, own.get(disk.disk))),
    },
    { title: 'Server', value: serverOf },
    ...(racks.size ? [{ title: 'Rack', value: (disk) => racks.get(serverOf(disk)) ?? '' }] : []),
    ...(disks.some((disk) => disk.class_text === 'spinning')
      ? [{ title: 'Class', value: (disk) => disk.class_text ?? '' }]
      : []),
    { title: 'Used', value: used, show: usage, number: true },
    { title: 'Free', value: (disk) => disk.free, show: (disk) => figure(disk, bytes(disk.free)), number: true },
    { title: 'Shards', value: (disk) => disk.shards, show: (disk) => figure(disk, count(disk.shards)), number: true },
    { title: 'Folder', value: (disk) => disk.folder ?? '', show: (disk) => h('span', { class: 'path' }, disk.folder) },
    { title: 'Serial', value: (disk) => disk.serial ?? '', show: (disk) => h('span', { class: 'path' }, disk.serial) },
  ]
  return [
    heading('Disks', `${plural(disks.length, 'disk')} in ${plural(servers, 'server')}`),
    chosen && h('p', { class: 'unknown' }, `There is no ${chosen} any more.`),
    problem(status, 'The disks'),
    diskMap(disks, slots.value, racks),
    legend(),
    table('disks', { columns, rows: disks, what: 'disks', filters: FILTERS }),
  ]
}

function one(disk, answer, slots, scrubs, racks) {
  const status = answer.value
  const own = slotsOf(slots.value).get(disk.disk)
  const round = scrubs.value?.disks.find((one) => one.disk === disk.disk)
  const facts = [
    ['Server', serverOf(disk)],
    ['Rack', racks.get(serverOf(disk))],
    ['Folder', disk.folder],
    ['Serial number', disk.serial],
    ['Used', figure(disk, `${bytes(disk.used)} of ${bytes(disk.used + disk.free)}`)],
    ['Shards', figure(disk, count(disk.shards))],
    ['Slots', own && count(own.slots)],
    ['I/O engine', disk.engine],
    ['Last scrubbed', round && (round.ended ? date(round.ended) : 'not yet')],
  ]
  const number = disk.disk_text.replace('disk', '')
  const drained = own?.draining && own.slots === 0
  const now = answer.error ? state('warn', 'not known') : state(levelOf(disk, own), stateText(disk, own))
  const buttons = [
    own &&
      !own.draining &&
      own.slots > 0 &&
      h('button', { type: 'button', onclick: () => drain(disk, status, slots.value) }, 'Drain…'),
    own?.draining && h('button', { type: 'button', onclick: () => stopDrain(disk) }, 'Stop draining…'),
    round && !isLost(disk) && h('button', { type: 'button', onclick: () => scrub(scrubs.value, disk) }, 'Scrub now…'),
  ]
  return [
    h('p', {}, h('a', { href: '#/disks' }, '← All disks')),
    h('div', { class: 'heading' }, h('h1', { tabindex: -1 }, disk.disk_text, ' ', now)),
    problem(answer, 'The disk'),
    disk.why && h('p', { class: 'why' }, whyText(disk)),
    details(facts),
    h('div', { class: 'buttons' }, buttons),
    problem(slots, 'Moves cannot be changed here'),
    drained &&
      section(
        'Take it out',
        h('p', {}, 'Nothing is stored on it any more. Remove it from the cluster, then from its server:'),
        command(`strongroom disk remove ${number}`),
      ),
    isLost(disk) &&
      !(status.health?.tolerates < 0) &&
      section(
        'Replace it',
        h('p', {}, 'If it does not come back, put an empty disk in its place:'),
        command(`strongroom disk replace ${number}`),
      ),
  ]
}
