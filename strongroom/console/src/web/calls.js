// Calls into the console's own process. Answers stay in this tab's memory, until its page changes.

import { redraw, SILENT } from './cluster.js'

let answers = new Map()
let leaving = new AbortController()

/** Returns JSON, or else a blob. An error has the `status` of the response. */
export async function call(name, given = {}, signal = undefined) {
  const body = JSON.stringify({ [name]: given })
  let response
  try {
    response = await fetch('call', { method: 'POST', headers: { 'content-type': 'application/json' }, body, signal })
  } catch {
    throw new Error('The console has stopped. Start it again.')
  }
  if (!response.ok) {
    const error = Object.assign(new Error(await response.text()), { status: response.status })
    if (error.status === 401) dispatchEvent(new CustomEvent('shutout', { detail: error.message }))
    throw error
  }
  return response.headers.get('content-type') === 'application/json' ? response.json() : response.blob()
}

/** `{ value, error }` of some work, at first without either. With `every`, it is repeated while a page shows it. */
export function once(key, work, every) {
  const id = JSON.stringify(key)
  if (!answers.has(id)) answers.set(id, { due: true })
  const answer = answers.get(id)
  if (!answer.due) return answer
  answer.due = false
  answer.repeated?.abort()
  const question = new AbortController()
  if (every) answer.repeated = question
  const end = (value, error) => {
    if (every && answer.repeated !== question) return
    const why = error && question.signal.aborted ? SILENT : error?.message
    Object.assign(answer, { value, error: why, status: error?.status })
    clearTimeout(answer.timer)
    if (every) answer.timer = setTimeout(() => again(answer), 1000 * every)
    redraw()
  }
  work(AbortSignal.any([leaving.signal, question.signal])).then(end, (error) => end(undefined, error))
  return answer
}

export const ask = (name, given, every) => once([name, given], (signal) => call(name, given, signal), every)

export function again(answer) {
  answer.due = true
  redraw()
}

export function forget() {
  leaving.abort()
  leaving = new AbortController()
  answers = new Map()
}

// Repeated calls that hang would take all the connections of the browser.
addEventListener('silent', () => {
  for (const { repeated } of answers.values()) repeated?.abort()
})

addEventListener('back', () => {
  for (const answer of answers.values()) if (answer.error || answer.repeated) again(answer)
})
