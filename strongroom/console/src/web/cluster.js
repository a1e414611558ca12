// What the cluster says: the answers of commands, asked again while a page shows them.
//
//     page --read('status')--> last answer          at once, perhaps none yet
//                 `--> asked again every few seconds, as long as the page goes on reading it

const answers = new Map()
let wanted = new Map()
let changed = () => {}

const address = (run, argument) => {
  const query = new URLSearchParams({ run })
  if (argument !== undefined) query.set('with', argument)
  return `command?${query}`
}

async function send(method, run, argument) {
  let response
  try {
    response = await fetch(address(run, argument), { method })
  } catch {
    throw new Error('The console has stopped. Start `strongroom console` again.')
  }
  const text = await response.text()
  if (!response.ok) throw new Error(text || `The console answered ${response.status}.`)
  return response.headers.get('content-type')?.startsWith('application/json') ? JSON.parse(text) : text
}

/** The last answer of a command: `{ value, error, at }`, without a value before the first one. */
export function read(run, { argument, every = 15 } = {}) {
  const key = address(run, argument)
  wanted.set(key, { run, argument, every })
  return answers.get(key) ?? {}
}

async function ask(key, { run, argument }) {
  const known = answers.get(key) ?? {}
  answers.set(key, { ...known, asking: true })
  try {
    const value = await send('GET', run, argument)
    answers.set(key, { value, at: Date.now() })
  } catch (error) {
    // The last value stays, and the page says how old it is.
    answers.set(key, { value: known.value, at: known.at, error: error.message, failed: Date.now() })
  }
  changed()
}

function askAgain() {
  if (document.hidden) return
  for (const [key, { run, argument, every }] of wanted) {
    const { asking, stale, at = 0, failed = 0 } = answers.get(key) ?? {}
    const due = stale || Date.now() - Math.max(at, failed) >= every * 1000
    if (due && !asking) ask(key, { run, argument })
  }
}

/** Draws the page now and after each change. What it reads is kept up to date. */
export function follow(draw) {
  let drawn = false
  changed = () => {
    if (drawn) return
    drawn = true
    requestAnimationFrame(() => {
      drawn = false
      wanted = new Map()
      draw()
      askAgain()
    })
  }
  setInterval(askAgain, 1000)
  document.addEventListener('visibilitychange', askAgain)
  changed()
}

export const redraw = () => changed()

/** Runs a command that changes something, and asks for everything anew. */
export async function change(run, argument) {
  const answer = await send('POST', run, argument)
  for (const [key, known] of answers) answers.set(key, { ...known, stale: true })
  changed()
  return answer
}
