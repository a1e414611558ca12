// What the console changes. Each action first says what will happen, and with which command.

import { h } from './dom.js'
import { change } from './cluster.js'
import { bytes, count, plural } from './format.js'
import { command, icon, notice } from './ui.js'
import { isLost, isServing, profileDisks } from './health.js'

/**
 * Asks whether to run a command. `effects` are sentences, or `[level, sentence]` where something speaks against it.
 * Without `confirm`, the name of the button, it only explains.
 */
export function confirm({ title, effects, run, argument, confirm, done, act = () => change(run, argument) }) {
  const dialog = document.getElementById('dialog')
  const text = `strongroom ${run}${argument === undefined ? '' : ` ${argument}`}`
  const failed = h('p', { role: 'alert', class: 'failed' })
  const begin = async (event) => {
    event.preventDefault()
    const button = dialog.querySelector('[type=submit]')
    button.disabled = true
    failed.textContent = ''
    try {
      await act()
      dialog.close()
      notice(done)
    } catch (error) {
      failed.textContent = error.message
    } finally {
      button.disabled = false
    }
  }
  const effect = (effect) => {
    const [level, sentence] = Array.isArray(effect) ? effect : [undefined, effect]
    return h('li', { class: level }, level && [icon(level), ' '], sentence)
  }
  dialog.replaceChildren(
    h(
      'form',
      { onsubmit: begin },
      h('h2', { id: 'dialog-title' }, title),
      h('ul', {}, effects.map(effect)),
      confirm && command(text),
      failed,
      h(
        'div',
        { class: 'buttons' },
        h('button', { type: 'button', onclick: () => dialog.close() }, confirm ? 'Cancel' : 'Close'),
        confirm && h('button', { type: 'submit', class: 'primary' }, confirm),
      ),
    ),
  )
  dialog.showModal()
}

/** The most disks that a group of this disk's class spans, and the name of its profile. */
function widest(disk, status, slots) {
  const names = slots.profiles?.filter((one) => one.class === disk.class).map(({ k, m }) => `${k}+${m}`) ?? []
  names.push(status.classes?.find((one) => one.class === disk.class)?.profile_text ?? status.profile_text)
  const [profile] = names.sort((a, b) => profileDisks(b) - profileDisks(a))
  return { profile, needed: profileDisks(profile) }
}

/** What a drain does, from the state of all disks: its `effects`, and whether it `isRefused` for certain. */
function drainPlan(disk, status, slots) {
  const own = slots.disks.find((one) => one.disk === disk.disk)
  const leaving = new Set(slots.disks.filter((one) => one.draining).map((one) => one.disk)).add(disk.disk)
  const staying = status.disks.filter((one) => one.class === disk.class && !leaving.has(one.disk))
  const { profile, needed } = widest(disk, status, slots)
  if (staying.length < needed) {
    const why = `${profile} needs ${needed} disks, and ${count(staying.length)} would be left.`
    const advice = isLost(disk) ? 'Add a disk first, or replace this one.' : 'Add a disk first.'
    return { isRefused: true, effects: [['warn', `${why} ${advice}`]] }
  }
  const others = staying.filter(isServing)
  const room = others.reduce((sum, one) => sum + one.free, 0)
  const moved = plural(own?.slots ?? 0, 'slot') + (isLost(disk) ? '' : ` with ${bytes(disk.used)}`)
  const effects = [
    `${moved} move to ${plural(others.length, 'other disk')}, which have ${bytes(room)} free.`,
    isLost(disk)
      ? `The disk is ${disk.state_text}, so its shards are rebuilt from the others. Redundancy is reduced until then.`
      : 'The disk can still be read meanwhile, and nothing becomes less safe.',
    'You can stop at any time. What has moved by then stays where it is.',
  ]
  if (room < 1.1 * disk.used)
    effects.push(['warn', 'The other disks do not have enough room: some slots will wait until you add disks.'])
  if (others.length < needed)
    effects.push(['warn', `${profile} needs ${needed} disks: some slots will wait until more of them serve.`])
  // Only the cluster knows on which servers and racks each group lies.
  if (!staying.some((one) => one.node === disk.node)) {
    const rule = 'The drain is refused unless each of its groups has another server and rack to go to.'
    effects.push(['warn', `No other disk of its server can take the slots. ${rule}`])
  }
  return { effects }
}

export function drain(disk, status, slots) {
  const { effects, isRefused } = drainPlan(disk, status, slots)
  confirm({
    title: isRefused ? `${disk.disk_text} cannot be drained` : `Drain ${disk.disk_text}?`,
    effects,
    run: 'disk drain',
    argument: disk.disk,
    confirm: !isRefused && 'Drain it',
    done: `${disk.disk_text} is being drained. Work shows how far it is.`,
  })
}

export function stopDrain(disk) {
  confirm({
    title: `Stop draining ${disk.disk_text}?`,
    effects: ['No more slots leave the disk. What has moved stays where it is.', 'The disk gets new data again.'],
    run: 'disk drain --cancel',
    argument: disk.disk,
    confirm: 'Stop the drain',
    done: `${disk.disk_text} is no longer drained.`,
  })
}

/** Reads every shard of one disk, or of all. */
export function scrub(scrubs, disk) {
  const read = scrubs.disks.filter((one) => disk === undefined || one.disk === disk.disk)
  const all = read.reduce((sum, one) => sum + one.all_bytes, 0)
  confirm({
    title: disk ? `Scrub ${disk.disk_text} now?` : 'Scrub all disks now?',
    effects: [
      `${plural(read.length, 'disk')} read and verify ${bytes(all)}, as fast as clients allow.`,
      'Damaged and missing shards are repaired. Nothing else changes.',
    ],
    run: 'scrub start',
    argument: disk?.disk,
    confirm: 'Start the scrub',
    done: 'The scrub has started. Work shows how far it is.',
  })
}
