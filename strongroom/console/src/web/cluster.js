// What the cluster says: the answers of commands, asked again while a page shows them.
//
//     page --read('status')--> last answer          at once, perhaps none yet
//                 `--> asked again every few seconds, as long as the page goes on reading it

/** A browser has six connections to the console. The status, the pulse and calls need the others. */
const MOST_ASKING = 3
const OVERDUE_MS = 10_000
const RETRY_SECONDS = 5
export const SILENT = 'the cluster does not answer'

const answers = new Map()
const asking = new Map()
let isSilent = false
let wanted = new Map()
let changed = () => {}

const address = (run, argument) => {
  const query = new URLSearchParams({ run })
  if (argument !== undefined) query.set('with', argument)
  return `command?${query}`
}

async function send(method, run, argument, signal) {
  let response
  try {
    response = await fetch(address(run, argument), { method, signal })
  } catch {
    throw new Error('The console has stopped. Start `strongroom console` again.')
  }
  const text = await response.text()
  if (!response.ok) throw new Error(text || `The console answered ${response.status}.`)
  return response.headers.get('content-type')?.startsWith('application/json') ? JSON.parse(text) : text
}

/** The last answer of a command: `{ value, error, at }`, without a value before the first one. With an error, it is old. */
export function read(run, { argument, every = 15 } = {}) {
  const key = address(run, argument)
  wanted.set(key, { run, argument, every: Math.min(every, wanted.get(key)?.every ?? every) })
  return answers.get(key) ?? (isSilent ? { error: SILENT } : {})
}

const amend = (key, more) => answers.set(key, { ...answers.get(key), ...more })

async function ask(key, { run, argument }) {
  const question = new AbortController()
  asking.set(key, question)
  amend(key, { stale: false, ...(isSilent && !answers.has(key) && { error: SILENT }) })
  const late = setTimeout(() => {
    amend(key, { error: answers.get(key).error ?? 'the answer is overdue' })
    changed()
  }, OVERDUE_MS)
  try {
    const value = await send('GET', run, argument, question.signal)
    amend(key, { value, error: undefined, at: Date.now(), ended: Date.now() })
  } catch (error) {
    // The last value stays, and the page says how old it is.
    amend(key, question.signal.aborted ? { stale: true } : { error: error.message, ended: Date.now() })
  }
  clearTimeout(late)
  asking.delete(key)
  askAgain()
  changed()
}

function askAgain() {
  if (document.hidden) return
  const dueAt = ([key, { every }]) => {
    const { stale, error, ended = 0 } = answers.get(key) ?? {}
    return stale ? 0 : ended + 1000 * (error ? Math.min(every, RETRY_SECONDS) : every)
  }
  const due = [...wanted].filter((one) => !asking.has(one[0]) && dueAt(one) <= Date.now())
  for (const [key, command] of due.sort((a, b) => dueAt(a) - dueAt(b))) {
    // The status waits for no other command.
    const others = asking.size - Number(asking.has(address('status')))
    if (command.run === 'status' || others < MOST_ASKING) ask(key, command)
  }
}

function askForAll() {
  for (const key of answers.keys()) amend(key, { stale: true })
  changed()
}

addEventListener('silent', () => {
  if (isSilent) return
  isSilent = true
  for (const key of answers.keys()) amend(key, { error: SILENT })
  changed()
})

addEventListener('back', () => {
  isSilent = false
  // These may wait for another minute.
  for (const question of asking.values()) question.abort()
  askForAll()
})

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
  askForAll()
  return answer
}
