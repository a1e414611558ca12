// Shows a file: `{ bucket, key, size }`, and `member` and `offset` inside a shard.
//
// Bytes get a type from the table here, never from the data. HTML and SVG are text like any other.

import { ask, call, once } from '../calls.js'
import { redraw } from '../cluster.js'
import { h } from '../dom.js'
import { bytes } from '../format.js'
import { icon, problem, quiet } from '../ui.js'
import { watch } from './watch.js'

const KINDS = {
  image: 'jpg jpeg png gif webp avif bmp',
  audio: 'wav mp3 flac ogg opus m4a',
  csv: 'csv tsv',
  lines: 'jsonl ndjson',
  shard: 'tar',
}
const CONTEXT_LINES = 3
const MAX_BYTES = 32 << 20
const MAX_TILE_BYTES = 8 << 20

export const ending = (name) => name.match(/\.(\w{1,10})$/)?.[1].toLowerCase() ?? ''

export const kindOf = ({ key, member }) =>
  Object.keys(KINDS).find((kind) => KINDS[kind].split(' ').includes(ending(member ?? key))) ?? 'text'

const warning = (text) => h('p', { class: 'unknown' }, icon('warn'), ` ${text}`)

/** Whether it is there. From then on, the page lasts only while the file may be read. */
export function isRead(answer, { bucket, key }) {
  if (answer.value) watch({ bucket, key })
  return Boolean(answer.value)
}

function media(file, kind, isTile) {
  if (file.size > (isTile ? MAX_TILE_BYTES : MAX_BYTES)) return warning(`Too large for a preview: ${bytes(file.size)}`)
  const answer = once(file, async (signal) => {
    const blob = await call('bytes', file, signal)
    const url = URL.createObjectURL(blob.slice(0, blob.size, `${kind}/${ending(file.member ?? file.key)}`))
    signal.addEventListener('abort', () => URL.revokeObjectURL(url))
    return url
  })
  if (!isRead(answer, file)) return problem(answer, 'No preview')
  if (answer.isDamaged) return warning('Damaged, or of a format that this browser lacks')
  const onerror = () => {
    answer.isDamaged = true
    redraw()
  }
  if (kind === 'audio') return h('audio', { src: answer.value, controls: true, onerror })
  return h('img', { src: answer.value, alt: isTile ? '' : 'The image', onerror })
}

export const thumbnail = (file) => media(file, 'image', true)

function grid([headings, ...rows]) {
  const row = (tag) => (cells) =>
    h(
      'tr',
      {},
      cells.map((cell, at) => h(tag, { 'data-title': headings[at] }, cell)),
    )
  const table = h('table', {}, h('thead', {}, row('th')(headings)), h('tbody', {}, rows.map(row('td'))))
  return h('div', { class: 'scroll rows', tabindex: 0, role: 'group', 'aria-label': 'The first rows' }, table)
}

/** With `other`, the lines that the other file lacks are marked. */
export function preview(file, other) {
  const kind = kindOf(file)
  if (file.is_special) return warning('No preview: it is a link or another special member')
  if (kind === 'image' || kind === 'audio') return media(file, kind)
  const answer = ask('text', { of: file, form: other || kind === 'shard' ? 'text' : kind })
  if (!isRead(answer, file)) return problem(answer, 'No preview')
  const { rows, text, damage, is_cut, is_lossy } = answer.value
  const theirs = other && ask('text', { of: other, form: 'text' }).value?.text
  const theirLines = theirs?.split('\n') ?? []
  const known = new Set(theirLines)
  const marked = (line) => [known.has(line) ? line : h('mark', {}, line), '\n']
  const lines = theirs ? text.split('\n') : []
  const firstChange = [...theirLines, null].findIndex((it, at) => it !== lines[at])
  const skipped = Math.max(0, firstChange - CONTEXT_LINES)
  return [
    skipped > 0 && quiet(`From line ${skipped + 1} on. The lines before are equal.`),
    is_lossy && warning('It is neither UTF-8 nor UTF-16, so some letters cannot be shown'),
    damage && warning(`Damaged: ${damage}`),
    rows
      ? grid(rows)
      : h(
          'pre',
          { class: 'text' },
          h('code', {}, theirs ? lines.slice(skipped).map((it) => h('span', {}, marked(it))) : text),
        ),
    is_cut && quiet(`This is only the beginning of ${bytes(file.size)}.`),
  ]
}
