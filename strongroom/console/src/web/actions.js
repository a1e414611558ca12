// What the console changes. Each action first says what will happen, and with which command.

import { h } from './dom.js'
import { change } from './cluster.js'
import { bytes, count, plural } from './format.js'
import { command, icon, notice } from './ui.js'
import { domains, isServing, profileDisks } from './health.js'

/** Asks whether to run a command. `effects` are sentences, or `[level, sentence]` where something speaks against it. */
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
      command(text),
      failed,
      h(
        'div',
        { class: 'buttons' },
        h('button', { type: 'button', onclick: () => dialog.close() }, 'Cancel'),
        h('button', { type: 'submit', class: 'primary' }, confirm),
      ),
    ),
  )
  dialog.showModal()
}

/** What a drain does, from the state of all disks: sentences, and what speaks against it. */
export function drainEffects(disk, status, slots) {
  const own = slots.disks.find((one) => one.disk === disk.disk)
  const draining = new Set(slots.disks.filter((one) => one.draining).map((one) => one.disk))
  const alike = status.disks.filter((one) => one.class === disk.class)
  const others = alike.filter((one) => isServing(one) && one.disk !== disk.disk && !draining.has(one.disk))
  const profile = status.classes?.find((one) => one.class === disk.class)?.profile_text ?? status.profile_text
  const room = others.reduce((sum, one) => sum + one.free, 0)
  const needed = profileDisks(profile)
  const left = domains(others)
  const effects = [
    `${plural(own?.slots ?? 0, 'slot')} with ${bytes(disk.used)} move to ${plural(others.length, 'other disk')}, which have ${bytes(room)} free.`,
    'The disk goes on serving meanwhile, and nothing becomes less safe.',
    'You can stop at any time. What has moved by then stays where it is.',
  ]
  if (room < 1.1 * disk.used)
    effects.push(['warn', 'The other disks do not have enough room: some slots will wait until you add disks.'])
  if (left.count < needed) {
    const what = `${profile} needs ${needed} ${left.kind}s, and ${count(left.count)} would be left`
    effects.push(['warn', `${what}: some slots will wait until you add one.`])
  }
  return effects
}

export function drain(disk, status, slots) {
  confirm({
    title: `Drain ${disk.disk_text}?`,
    effects: drainEffects(disk, status, slots),
    run: 'disk drain',
    argument: disk.disk,
    confirm: 'Drain it',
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
