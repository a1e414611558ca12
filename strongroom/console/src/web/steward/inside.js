// Inside a version: a page of a folder or of a shard, or one file.

import { ask, call, once } from '../calls.js'
import { redraw } from '../cluster.js'
import { h } from '../dom.js'
import { bytes, count, plural, quoted, visible } from '../format.js'
import { button, field, form } from '../forms.js'
import { bars, command, heading, problem, quiet, section } from '../ui.js'
import { go, link, source } from './places.js'
import { ending, isRead, kindOf, preview, thumbnail, warning } from './preview.js'
import { contains, scan } from './scan.js'
import { watch } from './watch.js'

const A_PAGE = 24
const SAMPLE = 1000
const MAX_MATCHES = 10_000
const TAR_BLOCK = 512
const SIZES = [4 << 10, 64 << 10, 1 << 20, 16 << 20, 256 << 20]

const folderOf = (key) => key.slice(0, key.lastIndexOf('/') + 1)

const damagedShard = () =>
  h('p', { class: 'why' }, 'The shard is damaged, or it is no plain tar. Only the members before the damage are shown.')

function path(top, folder, shard) {
  const parts = folder.match(/[^/]*\//g) ?? []
  const step = (part, at) => link({ ...top, prefix: parts.slice(0, at + 1).join('') }, visible(part))
  const last = shard && link({ ...top, file: shard }, visible(shard.key.slice(folder.length)))
  return h('p', { class: 'trail' }, link(top, `${source(top)}/`), parts.map(step), last)
}

/** `entries` are `{ name, to, file? }`. Images make a grid, and all else a list. */
function listing(entries) {
  const { images, others } = Object.groupBy(entries, ({ file }) =>
    file && !file.is_special && kindOf(file) === 'image' ? 'images' : 'others',
  )
  const tile = ({ name, to, file }) =>
    h('li', {}, link(to, [h('div', {}, thumbnail(file)), h('span', {}, visible(name))]))
  const line = ({ name, to, file }) =>
    h('li', {}, link(to, visible(name)), h('span', {}, file ? bytes(file.size) : 'folder'))
  return [
    others && h('ul', { class: 'files' }, others.map(line)),
    images && h('ul', { class: 'tiles' }, images.map(tile)),
  ]
}

/** One page of a listing. `place.starts` says where each page from the second to this one begins. */
function paged(place, entries, next) {
  const { starts = [] } = place
  return [
    entries.length === 0 ? quiet('There is nothing here.') : listing(entries),
    (starts.length > 0 || next) &&
      h(
        'p',
        { class: 'pages' },
        starts.length > 0 && link({ ...place, starts: starts.slice(0, -1) }, '← Previous page'),
        next && link({ ...place, starts: [...starts, next] }, 'Next page →'),
      ),
  ]
}

function searchForm(place, values, start) {
  values.search ??= place.search ?? ''
  const search = () => go({ ...start, search: values.search })
  return form(values, 'Search', search, field(values, 'search', 'Names that contain'))
}

/** Searches all that `page(next, signal)` returns as `{ entries, next, isDamaged? }`. */
function matches(place, page) {
  const start = { seen: 0, total: 0, entries: [] }
  const { found, isDone, error } = scan(['search', place.search], start, async (found, from, signal) => {
    const { entries, next, isDamaged } = await page(from, signal)
    const fitting = entries.filter((it) => contains(it.name, place.search))
    found.entries.push(...fitting.slice(0, MAX_MATCHES - found.entries.length))
    Object.assign(found, { seen: found.seen + entries.length, total: found.total + fitting.length, isDamaged })
    return next
  })
  const { seen, total, entries, isDamaged } = found
  const shown = Math.min(place.shown ?? A_PAGE, entries.length)
  const more = () => {
    place.shown = shown + A_PAGE
    redraw()
  }
  const result = `${plural(total, 'match', 'matches')} in ${isDone ? 'all' : 'the first'} ${plural(seen, 'name')}`
  return [
    error && warning(`The search has stopped: ${error}`),
    isDamaged && damagedShard(),
    h('p', { class: 'quiet', role: 'status' }, isDone || error ? `${result}.` : `Searching… ${result}.`),
    listing(entries.slice(0, shown)),
    shown < total && quiet(`These are the first ${count(shown)}.`),
    shown < entries.length && button('Show more', more),
  ]
}

function charts({ files, next }) {
  const kinds = [...Map.groupBy(files, ({ key }) => ending(key) || 'no ending')].sort(
    (a, b) => b[1].length - a[1].length,
  )
  if (kinds.length > 6) kinds.push(['others', kinds.splice(5).flatMap(([, some]) => some)])
  const sizes = [...SIZES, Infinity].map((below, at) => [
    at < SIZES.length ? `${bytes(SIZES[at - 1] ?? 0)} – ${bytes(below)}`.replaceAll('.0', '') : 'larger',
    files.filter(({ size }) => size < below && size >= (SIZES[at - 1] ?? 0)),
  ])
  const bar = ([name, some]) => [name, some.length, bytes(some.reduce((sum, it) => sum + it.size, 0))]
  return section(
    'Kinds and sizes',
    quiet(
      next
        ? `A sample: only the first ${count(files.length)} files by name.`
        : `Of all ${plural(files.length, 'file')} here and below.`,
    ),
    h('div', { class: 'columns' }, bars('Files by kind', kinds.map(bar)), bars('Files by size', sizes.map(bar))),
  )
}

function folder(top, place, values) {
  const { prefix = '', starts = [] } = place
  const bucket = source(top)
  const entry = (name, it) => ({ name, file: { ...it, bucket }, to: { ...top, file: { ...it, bucket } } })
  const above = [heading('Look inside', !top.version && 'The bucket as it is now'), searchForm(place, values, top)]
  if (place.search) {
    const page = async (token, signal) => {
      const { files, next } = await call('list', { bucket, prefix: '', token, most: SAMPLE }, signal)
      return { entries: files.map((it) => entry(it.key, it)), next }
    }
    return [above, path(top, ''), matches(place, page)]
  }
  const page = ask('list', { bucket, prefix, token: starts.at(-1), most: A_PAGE, by_folder: true })
  const sample = page.value && ask('list', { bucket, prefix, most: SAMPLE }).value
  const short = (key) => key.slice(prefix.length) || '(the folder itself)'
  const entries = ({ folders, files }) => [
    ...folders.map((prefix) => ({ name: short(prefix), to: { ...top, prefix } })),
    ...files.map((it) => entry(short(it.key), it)),
  ]
  return [
    above,
    path(top, prefix),
    problem(page, 'The files are not known'),
    page.value && paged(place, entries(page.value), page.value.next),
    command(`aws s3 ls ${quoted(`s3://${bucket}/${prefix}`)}`),
    sample?.files.length > 0 && charts(sample),
  ]
}

/** Some members, from the header at the offset `from` on. Folders are left out, so there may be none. */
async function someMembers(top, shard, from = 0, signal = undefined) {
  const rest = { ...shard, offset: from, size: Math.max(0, shard.size - from) }
  const { files, next, is_damaged } = await call('members', rest, signal)
  const entry = (it) => {
    const file = { ...shard, ...it, offset: from + it.offset }
    return { name: it.member, file, to: { ...top, file, shard } }
  }
  return { entries: files.map(entry), next: next && from + next, isDamaged: is_damaged }
}

/** Reads one member more than it returns, so that the next page is never empty. */
async function pageOfMembers(top, shard, from, signal) {
  const entries = []
  let some = { next: from }
  while (some.next !== null && entries.length <= A_PAGE) {
    some = await someMembers(top, shard, some.next, signal)
    entries.push(...some.entries)
  }
  const last = entries.length > A_PAGE && entries[A_PAGE - 1].file
  const next = last && TAR_BLOCK * Math.ceil((last.offset + last.size) / TAR_BLOCK)
  return { entries: entries.slice(0, A_PAGE), next, isDamaged: some.isDamaged }
}

function members(top, place, values) {
  const { file: shard, starts = [] } = place
  const search = searchForm(place, values, { ...top, file: shard })
  if (place.search) {
    const page = async (from, signal) => {
      const some = await someMembers(top, shard, from, signal)
      signal.throwIfAborted()
      watch({ bucket: shard.bucket, key: shard.key })
      return some
    }
    return [search, matches(place, page)]
  }
  const page = once(['members', starts], (signal) => pageOfMembers(top, shard, starts.at(-1) ?? 0, signal))
  if (!isRead(page, shard)) return problem(page, 'Its members are not known')
  const { entries, next, isDamaged } = page.value
  return [search, isDamaged && damagedShard(), paged(place, entries, next)]
}

export function inside(place, values) {
  const { page, bucket, version, file, shard } = place
  const top = { page, bucket, version }
  if (!file) return folder(top, place, values)
  return [
    heading(visible(file.member ?? file.key.slice(folderOf(file.key).length)) || '/', bytes(file.size)),
    path(top, folderOf(file.key), shard),
    kindOf(file) === 'shard' && !shard
      ? members(top, place, values)
      : h('div', { class: 'preview stack' }, preview(file)),
    command(`aws s3 cp ${quoted(`s3://${file.bucket}/${file.key}`)} .`),
  ]
}
