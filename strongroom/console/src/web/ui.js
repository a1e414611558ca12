// The parts that pages are made of.

import { h, svg } from './dom.js'
import { redraw } from './cluster.js'
import { count, percent, plural, time } from './format.js'

// Each level has a shape of its own, for those who do not see its colour.
const SHAPES = {
  good: 'M8 1a7 7 0 1 0 0 14A7 7 0 0 0 8 1Zm3.700 5.300-4.400 4.600L4.400 8.200l1.100-1.200 1.700 1.600 3.300-3.400z',
  warn: 'M8 1.200 15.400 14.500H.6L8 1.200ZM7.200 6v4.200h1.600V6H7.200Zm0 5.400V13h1.600v-1.600H7.200Z',
  bad: 'M5 1h6l4 4v6l-4 4H5l-4-4V5l4-4Zm2.200 3v5.200h1.600V4H7.200Zm0 6.600v1.600h1.600v-1.600H7.200Z',
  info: 'M8 1a7 7 0 1 0 0 14A7 7 0 0 0 8 1Zm-.8 3h1.600v1.600H7.200V4Zm0 2.800h1.600V12H7.200V6.800Z',
}

const LEVEL_NAMES = { good: 'Good', warn: 'Warning', bad: 'Problem', info: 'Note' }

export const icon = (level) =>
  svg(
    'svg',
    { class: `icon ${level}`, viewBox: '0 0 16 16', role: 'img', 'aria-label': LEVEL_NAMES[level] },
    svg('path', { d: SHAPES[level], 'fill-rule': 'evenodd' }),
  )

export const quiet = (text) => h('p', { class: 'quiet' }, text)

export const heading = (text, detail) =>
  h('div', { class: 'heading' }, h('h1', { tabindex: -1 }, text), detail && quiet(detail))

export const section = (title, ...content) => h('section', {}, h('h2', {}, title), content)

/** A state in a word, with its colour. */
export const state = (level, text) => h('span', { class: `state ${level}` }, text)

/** How much of something is used. */
export const meter = (part, all, level = 'plain') =>
  h(
    'span',
    { class: `meter ${level}`, 'aria-hidden': 'true' },
    h('span', { style: { width: `${all > 0 ? Math.min(100, (100 * part) / all) : 0}%` } }),
  )

/** The same with the share in numbers. */
export const share = (part, all, level, more = '') => [
  meter(part, all, level),
  h('span', { class: 'share' }, percent(part, all)),
  more,
]

/** A bar chart of `[name, number, remark]`. */
export function bars(title, rows) {
  const most = Math.max(...rows.map(([, number]) => number))
  const bar = ([name, number, remark]) =>
    h(
      'li',
      {},
      h('span', {}, name),
      h('span', { class: 'number' }, count(number)),
      meter(number, most),
      h('span', { class: 'quiet number' }, remark),
    )
  return h(
    'figure',
    { class: 'chart' },
    h('figcaption', {}, h('h3', {}, title)),
    h('ul', { class: 'bars' }, rows.map(bar)),
  )
}

export const fact = (name, value, ...below) =>
  h('div', { class: 'fact' }, h('dt', {}, name), h('dd', {}, h('strong', {}, value), below))

/** Pairs of a name and a value. Those without a value are left out. */
export const details = (facts) =>
  h(
    'dl',
    { class: 'details' },
    facts.filter(([, value]) => value).map(([name, value]) => [h('dt', {}, name), h('dd', {}, value)]),
  )

/** A short message for everybody, also for those who only hear the page. */
export function notice(text) {
  const place = document.getElementById('notice')
  place.textContent = text
  clearTimeout(notice.timer)
  notice.timer = setTimeout(() => (place.textContent = ''), 8000)
}

/** A command to copy. */
export function command(text) {
  const copy = async () => {
    await navigator.clipboard.writeText(text)
    notice('Copied')
  }
  return h(
    'span',
    { class: 'command' },
    h('code', {}, text),
    h('button', { type: 'button', class: 'quiet', onclick: copy, 'aria-label': `Copy ${text}` }, 'Copy'),
  )
}

/** What to show of an answer that is missing or old. */
export function problem({ value, error, at }, what) {
  if (error && value === undefined) return h('p', { class: 'unknown' }, icon('warn'), ` ${what}: ${error}`)
  if (error) return h('p', { class: 'unknown' }, icon('warn'), ` ${what} as of ${time(at)}: ${error}`)
  return value === undefined && h('p', { class: 'quiet loading' }, 'Loading…')
}

const FIRST_ROWS = 100
const MORE_ROWS = 500
const SHORT_TEXT = 24
const compare = new Intl.Collator('en', { numeric: true, sensitivity: 'base' }).compare
const tables = new Map()

export const forgetTables = () => tables.clear()

function sorted(rows, { value }, descending) {
  const keyed = rows.map((row) => [value(row), row])
  // Numbers begin with the largest if a column is chosen.
  keyed.sort(([a], [b]) => (typeof a === 'number' && typeof b === 'number' ? a - b : compare(a ?? '', b ?? '')))
  if (descending) keyed.reverse()
  return keyed.map(([, row]) => row)
}

/** Long texts wrap. Short ones, such as times and ids, stay on one line. */
function cell({ title, value, show = value, number }, row) {
  const made = h('td', { class: number && 'number', 'data-title': title }, show(row))
  made.classList.add(made.textContent.length > SHORT_TEXT ? 'long' : 'short')
  return made
}

/**
 * A table that people sort and search. `columns` are `{ title, value, show?, number? }`: `value(row)` is what is sorted
 * by and searched in, `show(row)` what is shown. Long tables begin with their first rows.
 */
export function table(id, { columns, rows, what, sort = 0, descending = false, filters }) {
  if (!tables.has(id)) tables.set(id, { sort, descending, search: '', limit: FIRST_ROWS, filter: '' })
  const chosen = tables.get(id)
  const set = (values) => {
    Object.assign(chosen, { limit: FIRST_ROWS }, values)
    redraw()
  }
  const words = chosen.search.toLowerCase().split(/\s+/).filter(Boolean)
  const text = (row) =>
    columns
      .map(({ value }) => value(row) ?? '')
      .join('\n')
      .toLowerCase()
  const filter = filters?.find(({ name }) => name === chosen.filter)
  let found = filter ? rows.filter(filter.keeps) : rows
  if (words.length) found = found.filter((row) => words.every((word) => text(row).includes(word)))
  found = sorted(found, columns[chosen.sort], chosen.descending)

  const head = columns.map((column, at) => {
    const current = at === chosen.sort
    const choose = () => set({ sort: at, descending: current ? !chosen.descending : Boolean(column.number) })
    const direction = chosen.descending ? 'descending' : 'ascending'
    return h(
      'th',
      { scope: 'col', class: column.number && 'number', 'aria-sort': current && direction },
      h('button', { type: 'button', onclick: choose }, column.title),
    )
  })
  const line = (row) => columns.map((column) => cell(column, row))
  const body = found.slice(0, chosen.limit).map((row) => h('tr', {}, line(row)))
  const hidden = found.length - body.length
  const search = h('input', {
    type: 'search',
    autocomplete: 'off',
    spellcheck: 'false',
    placeholder: `Search ${what}`,
    'aria-label': `Search ${what}`,
    value: chosen.search,
    oninput: (event) => set({ search: event.target.value }),
  })
  const choices = filters?.map(({ name, keeps }) => {
    const number = rows.filter(keeps).length
    const pressed = chosen.filter === name
    const choose = () => set({ filter: pressed ? '' : name })
    return (
      (number > 0 || pressed) &&
      h(
        'button',
        { type: 'button', class: 'chip', 'aria-pressed': String(pressed), onclick: choose },
        `${name} ${count(number)}`,
      )
    )
  })
  return h(
    'div',
    { class: 'listing' },
    (rows.length > 8 || chosen.search || choices?.some(Boolean)) &&
      h(
        'div',
        { class: 'tools' },
        search,
        choices,
        h(
          'span',
          { class: 'quiet' },
          found.length === rows.length ? count(rows.length) : `${count(found.length)} of ${count(rows.length)}`,
        ),
      ),
    h('div', { class: 'scroll' }, h('table', { id }, h('thead', {}, h('tr', {}, head)), h('tbody', {}, body))),
    found.length === 0 && h('p', { class: 'quiet empty' }, rows.length ? 'Nothing fits.' : `There are no ${what}.`),
    hidden > 0 &&
      h(
        'button',
        { type: 'button', onclick: () => set({ limit: chosen.limit + MORE_ROWS }) },
        `Show ${count(Math.min(hidden, MORE_ROWS))} more of ${plural(hidden, 'row')}`,
      ),
  )
}
