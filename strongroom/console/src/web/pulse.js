// Whether the cluster answers now. While it does not, every page says so, and nothing on it is green.
//
// The window gets the event `silent` for each question without an answer, and `back` for the first answer after that.

import { h, update } from './dom.js'
import { time } from './format.js'
import { icon } from './ui.js'

/** Together less than ten seconds. The console gives up earlier, and says why. */
const PAUSE_MS = 2000
const PATIENCE_MS = 6000

/** `undefined` if there is an answer. */
async function trouble(of) {
  try {
    const response = await fetch(`pulse/${of}`, { priority: 'high', signal: AbortSignal.timeout(PATIENCE_MS) })
    return response.ok ? undefined : await response.text()
  } catch (error) {
    return error.name === 'TimeoutError' ? 'the cluster does not answer' : 'the console has stopped; start it again'
  }
}

const warning = (why, heard) =>
  h(
    'p',
    {},
    icon('warn'),
    h('strong', {}, ' The state is not known: '),
    `${why}.`,
    heard && ` The last answer came at ${time(heard)}.`,
  )

/** Asks `metadata` or `gateway` for as long as the page is open. */
export async function followPulse(of) {
  const bar = h('aside', { id: 'silence', 'aria-label': 'Connection', 'aria-live': 'assertive' })
  document.body.append(bar)
  let heard
  for (;;) {
    if (!document.hidden) {
      const why = await trouble(of)
      const wasSilent = bar.hasChildNodes()
      if (why === undefined) heard = Date.now()
      update(bar, why === undefined ? [] : [warning(why, heard)])
      if (why !== undefined) dispatchEvent(new Event('silent'))
      else if (wasSilent) dispatchEvent(new Event('back'))
    }
    await new Promise((resolve) => setTimeout(resolve, PAUSE_MS))
  }
}
