// Asks again and again whether the steward may still read what the page shows. Anything but a yes closes the page.

import { call } from '../calls.js'

const EVERY_MS = 10_000
const PATIENCE_MS = 50_000
/** The audit records each question, so the objects of a grid take turns. */
const OBJECTS_A_TURN = 4

let watched = new Map()

/** `{ bucket, key? }`, and the label that the page shows for it. */
export function watch(what, label) {
  const id = JSON.stringify(what)
  if (!watched.has(id)) watched.set(id, { what, label, turns: 0 })
}

export function unwatch() {
  watched = new Map()
}

async function check(one) {
  one.turns++
  const label = await call('label', one.what, AbortSignal.timeout(PATIENCE_MS))
  if (one.label && one.label !== label) throw new Error('The label has changed.')
}

function look() {
  if (document.hidden) return
  const page = watched
  const { buckets = [], objects = [] } = Object.groupBy(page.values(), (it) => (it.what.key ? 'objects' : 'buckets'))
  const due = objects.sort((a, b) => a.turns - b.turns).slice(0, OBJECTS_A_TURN)
  Promise.all([...buckets, ...due].map(check)).catch(({ message }) => {
    if (page === watched) dispatchEvent(new CustomEvent('shutout', { detail: message }))
  })
}

setInterval(look, EVERY_MS)
document.addEventListener('visibilitychange', look)
