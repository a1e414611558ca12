// Forms, and files that come from or go to the browser. A form's values are the fields of an object.

import { redraw } from './cluster.js'
import { h } from './dom.js'

const MAX_FILE_BYTES = 128 << 20
/** Slower than any double click. The browser's own count ends at about half of this. */
const DOUBLE_CLICK_MS = 1000
const DOUBLE_CLICK_PIXELS = 8

/** The last click on a button. `at` is its time, or the end of the work that it has begun. */
let lastClick

/**
 * The second half of a double click never repeats work, and never reaches a button that has since come under the
 * pointer, such as that of the next row or of a dialog. This holds for all buttons of all pages.
 */
function guardClick(event) {
  const target = event.target.closest('button')
  // A key has no place on the screen.
  if (!target || !event.detail) return
  const click = {
    x: event.clientX,
    y: event.clientY,
    at: event.timeStamp,
    name: target.ariaLabel ?? target.textContent,
  }
  const isSecond =
    lastClick &&
    click.at - lastClick.at < DOUBLE_CLICK_MS &&
    Math.hypot(click.x - lastClick.x, click.y - lastClick.y) < DOUBLE_CLICK_PIXELS
  if (isSecond && (lastClick.hasWorked || click.name !== lastClick.name)) {
    event.preventDefault()
    event.stopPropagation()
  } else lastClick = click
}

addEventListener('click', guardClick, { capture: true })
for (const other of ['input', 'drop', 'hashchange', 'wheel']) addEventListener(other, () => (lastClick = undefined))

/** Browsers neither remember what is typed here, nor send it to a spelling service. */
export function field(values, name, title, { hint, choices, beside, ...more } = {}) {
  const id = `field-${name}`
  const oninput = ({ target }) => {
    values[name] = target.type === 'checkbox' ? target.checked : target.value
    redraw()
  }
  const all = { id, oninput, autocomplete: 'off', 'aria-describedby': hint && `${id}-hint`, ...more }
  const option = ([value, text]) => h('option', { value, selected: value === values[name] }, text)
  const held = more.type === 'checkbox' ? { checked: values[name] } : { value: values[name] }
  const input = choices ? h('select', all, choices.map(option)) : h('input', { spellcheck: 'false', ...held, ...all })
  return h(
    'div',
    { class: `field ${more.type ?? ''}` },
    h('label', { for: id }, title),
    h('div', {}, input, beside),
    hint && h('small', { id: `${id}-hint` }, hint),
  )
}

/** Runs work, one at a time. `values` says meanwhile that it is `busy`, and then has its `failure`. */
export async function attempt(values, work) {
  if (values.busy) return
  Object.assign(values, { busy: true, failure: undefined })
  const click = lastClick
  redraw()
  try {
    await work()
  } catch (error) {
    values.failure = error.message
  }
  values.busy = false
  if (click) Object.assign(click, { hasWorked: true, at: performance.now() })
  redraw()
}

export const outcome = ({ busy, failure }) =>
  h('p', { role: 'alert', class: busy ? 'quiet' : 'failed' }, busy ? 'Working…' : failure)

export const button = (text, onclick, more) => h('button', { type: 'button', onclick, ...more }, text)

export function form(values, action, work, ...content) {
  const onsubmit = (event) => {
    event.preventDefault()
    attempt(values, work)
  }
  const submit = h('button', { type: 'submit', class: 'primary' }, action)
  return h('form', { class: 'form', onsubmit }, content, submit, outcome(values))
}

const base64 = (file) =>
  new Promise((resolve, reject) => {
    if (file.size > MAX_FILE_BYTES) throw new Error('The file is larger than 128 MiB.')
    const reader = new FileReader()
    reader.onload = () => resolve(reader.result.split(',')[1] ?? '')
    reader.onerror = () => reject(reader.error)
    reader.readAsDataURL(file)
  })

/** Takes a file that is dropped or chosen. `work` gets its bytes in base64, and `values` its `name`. */
export function dropZone(values, title, work) {
  const take = (file) =>
    attempt(values, async () => {
      if (!file) return
      const bytes = await base64(file)
      values.name = file.name
      await work(bytes)
    })
  const ondrop = (event) => {
    event.preventDefault()
    take(event.dataTransfer.files[0])
  }
  // Emptied, so that a corrected file can be chosen again.
  const onchange = ({ target }) => take(target.files[0]).then(() => Object.assign(target, { value: '' }))
  return h(
    'label',
    { class: 'drop', ondrop, ondragover: (event) => event.preventDefault() },
    h('strong', {}, title),
    h('span', { class: 'quiet' }, values.name ?? 'Drop the file here, or choose it'),
    h('input', { type: 'file', class: 'unseen', onchange }),
  )
}

/** The browser lists its downloads, so `name` is not that of any data. */
export function save(name, content) {
  const href = URL.createObjectURL(new Blob([content], { type: 'application/octet-stream' }))
  h('a', { href, download: name }).click()
  setTimeout(() => URL.revokeObjectURL(href), 60_000)
}
