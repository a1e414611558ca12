// What the cluster does by itself, and what operators have asked for: repairs, moves, scrubs, backups.

import { scrub } from '../actions.js'
import { h } from '../dom.js'
import { bytes, count, date, duration, plural, relative } from '../format.js'
import { backlog, lastBackup, lossText } from '../health.js'
import { history } from '../metrics.js'
import { command, heading, problem, quiet, section, share, state, table } from '../ui.js'
import { jobs } from './jobs.js'

/** The present speed of all repairs: where gateways do not know it, the metrics of the storage servers tell it. */
function repairSpeed({ upkeep }) {
  if (upkeep.shards_a_second > 0) return { shards: upkeep.shards_a_second, bytes: upkeep.bytes_a_second }
  const recent = history().slice(-6)
  const mean = (name) => recent.reduce((sum, point) => sum + point[name], 0) / (recent.length || 1)
  return { shards: mean('repairedShards'), bytes: mean('repaired') }
}

/** What is being repaired, and how long it will take. */
export function repair(status) {
  const { shards, disks } = backlog(status)
  const speed = repairSpeed(status)
  const left =
    speed.shards > 0
      ? `${bytes(speed.bytes)}/s, about ${duration(shards / speed.shards)} left`
      : 'waiting for disks, or about to begin'
  return h(
    'p',
    { class: 'repair' },
    h('strong', {}, 'Repairing: '),
    `up to ${plural(shards, 'shard')} of ${plural(disks, 'disk')}; ${left}.`,
  )
}

/** How far the disks that are away are rebuilt on the others. */
export function healing(status) {
  const progress = status.health?.healing?.healing
  if (!progress?.left) return false
  const speed =
    progress.seconds_left === null
      ? 'nothing is written now'
      : `${bytes(progress.bytes_a_second)}/s, about ${duration(progress.seconds_left)} left`
  return h('p', { class: 'repair' }, h('strong', {}, 'Healing: '), `${bytes(progress.bytes_left)} to write; ${speed}.`)
}

function repairs(status) {
  const { health } = status.value ?? {}
  if (!health)
    return section(
      'Repairs',
      problem(status, 'Repairs') || quiet('Not known while the metadata servers do not answer.'),
    )
  const columns = [
    {
      title: 'Disk',
      value: (repair) => repair.disk_text,
      show: (repair) => h('a', { href: `#/disks/${repair.disk_text}` }, repair.disk_text),
    },
    { title: 'Missing shards', value: (repair) => repair.shards, show: (repair) => count(repair.shards), number: true },
  ]
  const rows = health.repairs.filter((repair) => repair.shards > 0)
  const waiting = health.waiting + health.deletes
  const { out_of_reach: lost } = status.value.verdict
  const isLacking = !lost || lost.shards > 0
  return section(
    'Repairs',
    problem(status, 'Repairs'),
    health.healing?.pace?.paused &&
      h('p', { class: 'why' }, 'Repairs are paused. ', command('strongroom repair resume')),
    isLacking && h('p', {}, h('strong', {}, 'Missing: '), `${lossText(lost)} on disks that are offline.`),
    healing(status.value),
    rows.length
      ? [repair(status.value), table('repairs', { columns, rows, what: 'repairs', sort: 1, descending: true })]
      : !isLacking && h('p', {}, 'Nothing is missing.'),
    waiting > 0 &&
      h(
        'p',
        { class: 'quiet' },
        `${plural(health.waiting, 'deleted object')} wait for the end of the reclaim delay, ${plural(health.deletes, 'slot')} for their disks.`,
      ),
  )
}

function moves(slots) {
  if (!slots.value) return section('Moves', problem(slots, 'Moves are not known'))
  const { disks, moving, balancing, waiting = [] } = slots.value
  const draining = disks.filter((disk) => disk.draining)
  const columns = [
    {
      title: 'Draining',
      value: (disk) => disk.disk_text,
      show: (disk) => h('a', { href: `#/disks/${disk.disk_text}` }, disk.disk_text),
    },
    { title: 'Slots left', value: (disk) => disk.slots, show: (disk) => count(disk.slots), number: true },
  ]
  return section(
    'Moves',
    problem(slots, 'Moves'),
    h(
      'p',
      {},
      moving ? `${plural(moving, 'slot is', 'slots are')} moving.` : 'Nothing moves.',
      balancing && ' Disks are being balanced.',
    ),
    waiting.map(({ disk_text, why }) => h('p', { class: 'unknown' }, `${disk_text}: ${why}`)),
    draining.length > 0 &&
      table('draining', { columns, rows: draining, what: 'drained disks', sort: 1, descending: true }),
  )
}

const SCRUB_STATES = {
  resting: ['good', 'resting'],
  steady: ['good', 'steady'],
  hurried: ['busy', 'as fast as it can'],
  away: ['warn', 'offline'],
}

function scrubs(answer) {
  if (!answer.value) return section('Scrubs', problem(answer, 'Scrubs are not known'))
  const columns = [
    {
      title: 'Disk',
      value: (scrub) => scrub.disk_text,
      show: (scrub) => h('a', { href: `#/disks/${scrub.disk_text}` }, scrub.disk_text),
    },
    {
      title: 'Pace',
      value: (scrub) => scrub.doing,
      show: (scrub) => state(...(SCRUB_STATES[scrub.doing] ?? ['warn', scrub.doing])),
    },
    {
      title: 'Done',
      value: (scrub) => scrub.bytes / (scrub.all_bytes || 1),
      show: (scrub) => share(scrub.bytes, scrub.all_bytes),
      number: true,
    },
    {
      title: 'Time left',
      value: (scrub) => scrub.seconds_left ?? 0,
      show: (scrub) => (scrub.seconds_left && scrub.doing !== 'resting' ? duration(scrub.seconds_left) : '–'),
      number: true,
    },
    { title: 'Damaged or missing', value: (scrub) => scrub.found, show: (scrub) => count(scrub.found), number: true },
    {
      title: 'Last ended',
      value: (scrub) => scrub.ended ?? 0,
      show: (scrub) => (scrub.ended ? date(scrub.ended) : 'not yet'),
    },
  ]
  return section(
    'Scrubs',
    problem(answer, 'Scrubs'),
    h(
      'p',
      {},
      'Every shard is read and verified again and again, slowly. ',
      h('button', { type: 'button', onclick: () => scrub(answer.value) }, 'Scrub all disks now…'),
    ),
    table('scrubs', { columns, rows: answer.value.disks, what: 'disks' }),
  )
}

function backups(status, servers) {
  const last = lastBackup(status.value, servers)
  const text =
    last === undefined
      ? 'Backups are shown again when the metadata servers answer.'
      : last
        ? `The newest backup of the metadata was written ${relative(last)}.`
        : 'The metadata server that leads has no backup.'
  return section(
    'Backups',
    problem(status, 'Backups') || [h('p', {}, text), command(`strongroom metadata backup ${date(Date.now())}`)],
  )
}

export const work = (state) => [
  heading('Work', 'What the cluster repairs, moves and verifies'),
  repairs(state.status),
  moves(state.slots),
  scrubs(state.scrubs),
  backups(state.status, state.servers),
  jobs(),
]
