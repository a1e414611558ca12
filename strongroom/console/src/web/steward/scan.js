// Reads all pages of a long answer, so that totals and searches are those of the whole.

import { once } from '../calls.js'
import { redraw } from '../cluster.js'

const PAUSE_MS = 200

/** The scan that the page shows. Others wait until they are shown again. */
let shown

/**
 * `{ found, isDone, error }`. `step(found, next, signal)` adds one page to `found`, which begins as `start`, and returns
 * where the next page begins. Without `isDone`, `found` is only a part.
 */
export function scan(key, start, step) {
  let isNew = false
  const answer = once(key, async (signal) => {
    isNew = true
    let next
    do {
      next = await step(start, next, signal)
      redraw()
      while (shown !== answer && !signal.aborted) await new Promise((wake) => setTimeout(wake, PAUSE_MS))
    } while (next !== null)
    return true
  })
  if (isNew) answer.found = start
  shown = answer
  return { found: answer.found, isDone: Boolean(answer.value), error: answer.error }
}

const folded = (text) => text.normalize().toLowerCase()

/** Whether a name contains the text, in any case. */
export const contains = (name, text) => folded(name).includes(folded(text))
