// Shows a file: `{ bucket, key, size }`, and `member` and `offset` inside a shard.
//
// Bytes get a type from the table here, never from the data. HTML and SVG are text like any other.

import { ask, call, once } from '../calls.js'
import { redraw } from '../cluster.js'
import { h } from '../dom.js'
import { bytes, plural } from '../format.js'
import { button } from '../forms.js'
import { icon, problem, quiet } from '../ui.js'
import { watch } from './watch.js'

const KINDS = {
  image: 'jpg jpeg png gif webp avif bmp',
  audio: 'wav mp3 flac ogg opus m4a',
  csv: 'csv',
  tsv: 'tsv',
  lines: 'jsonl ndjson',
  shard: 'tar',
}
const COMPRESSED = /\.(gz|zst|zstd)$/i
const MAX_BYTES = 32 << 20
const MAX_TILE_BYTES = 8 << 20

export const ending = (name) => name.match(/\.(\w{1,10})$/)?.[1].toLowerCase() ?? ''

const kindByName = (name) => Object.keys(KINDS).find((kind) => KINDS[kind].split(' ').includes(ending(name))) ?? 'text'

export const kindOf = ({ key, member }) => kindByName(member ?? key)

/** How a text is divided into rows. Compressed `.json` files of corpora have an object in each line. */
function formOf({ key, member = key }) {
  const kind = kindByName(member.replace(/\.json(?=\.\w+$)/i, '.jsonl').replace(COMPRESSED, ''))
  return ['csv', 'tsv', 'lines'].includes(kind) ? kind : 'text'
}

export const warning = (text) => h('p', { class: 'unknown' }, icon('warn'), ` ${text}`)

/** Whether it is there. From then on, the page lasts only while the file may be read. */
export function isRead(answer, { bucket, key }) {
  if (answer.value) watch({ bucket, key })
  return Boolean(answer.value)
}

function includes(data, from, pattern) {
  for (let at = data.indexOf(pattern[0], from); at >= 0; at = data.indexOf(pattern[0], at + 1)) {
    if (pattern.every((byte, ahead) => data[at + ahead] === byte)) return true
  }
  return false
}

/** Whether a JPEG or a PNG lacks its end. Browsers draw the part that is there, and report no error. */
function isTruncated(data) {
  if (data[0] === 0x89 && data[1] === 0x50) return !includes(data, 0, [0x49, 0x45, 0x4e, 0x44, 0xae, 0x42, 0x60, 0x82])
  if (data[0] !== 0xff || data[1] !== 0xd8) return false
  // The segments before the first scan may hold a thumbnail, which has an end of its own.
  let at = 2
  while (data[at] === 0xff && data[at + 1] !== 0xda) {
    at += data[at + 1] === 0xff ? 1 : 2 + 256 * data[at + 2] + data[at + 3]
  }
  return !includes(data, at, [0xff, 0xd9])
}

function media(file, kind, isTile) {
  if (file.size > (isTile ? MAX_TILE_BYTES : MAX_BYTES)) return warning(`Too large for a preview: ${bytes(file.size)}`)
  const answer = once(file, async (signal) => {
    const blob = await call('bytes', file, signal)
    const isCut = isTruncated(new Uint8Array(await blob.arrayBuffer()))
    signal.throwIfAborted()
    const url = URL.createObjectURL(blob.slice(0, blob.size, `${kind}/${ending(file.member ?? file.key)}`))
    signal.addEventListener('abort', () => URL.revokeObjectURL(url))
    return { url, isCut }
  })
  if (!isRead(answer, file)) return problem(answer, 'No preview')
  if (answer.isDamaged) return warning('Damaged, or of a format that this browser lacks')
  const onerror = () => {
    answer.isDamaged = true
    redraw()
  }
  const { url, isCut } = answer.value
  if (kind === 'audio') return h('audio', { src: url, controls: true, onerror })
  return [
    isCut && warning('Damaged: the image is cut off'),
    !(isCut && isTile) && h('img', { src: url, alt: isTile ? '' : 'The image', onerror }),
  ]
}

export const thumbnail = (file) => media(file, 'image', true)

/** The attributes of a box that scrolls, also by keyboard. */
export const scrolling = (name) => ({ tabindex: 0, role: 'group', 'aria-label': name })

function grid({ rows: [headings, ...rows], has_more_rows, has_more_columns, total_rows, omitted }) {
  const row = (tag) => (cells) =>
    h(
      'tr',
      {},
      cells.map((cell, at) => h(tag, { 'data-title': headings[at] }, cell)),
    )
  const table = h('table', {}, h('thead', {}, row('th')(headings)), h('tbody', {}, rows.map(row('td'))))
  const all = total_rows === null ? '' : ` of ${plural(total_rows, 'row')}`
  return [
    omitted.map(([name, why]) => warning(`The column ${name} is not shown: ${why}`)),
    has_more_rows && quiet(`This is only the beginning: the first ${plural(rows.length, 'row')}${all}.`),
    has_more_columns && quiet('The file has more columns than these.'),
    headings.length > 0 && h('div', { class: 'scroll rows', ...scrolling('The first rows') }, table),
  ]
}

export function preview(file) {
  const kind = kindOf(file)
  if (file.is_special) return warning('No preview: it is a link or another special member')
  if (kind === 'image' || kind === 'audio') return media(file, kind)
  const form = formOf(file)
  const answer = ask('text', { of: file, form })
  if (!isRead(answer, file)) return problem(answer, 'No preview')
  const { table, text, damage, is_cut, is_escaped } = answer.value
  const toggle = () => {
    answer.asText = !answer.asText
    redraw()
  }
  return [
    is_escaped && warning('It is neither UTF-8 nor UTF-16, so some bytes are shown like \\xfc'),
    damage && warning(`Damaged: ${damage}`),
    table && text && button(answer.asText ? 'Show as a table' : 'Show as text', toggle),
    !table && form !== 'text' && quiet('Its columns are not certain, so this is its text.'),
    table && !answer.asText
      ? grid(table)
      : [
          is_cut && quiet(`This is only the beginning of ${bytes(file.size)}.`),
          h('pre', { class: 'text', ...scrolling('The text') }, h('code', {}, text)),
        ],
  ]
}
