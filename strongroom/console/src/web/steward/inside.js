// Inside a version: a page of a folder or of a shard, or one file.

import { ask } from '../calls.js'
import { h } from '../dom.js'
import { bytes, count, plural, quoted, visible } from '../format.js'
import { field, form } from '../forms.js'
import { bars, command, heading, problem, quiet, section } from '../ui.js'
import { go, link, source } from './places.js'
import { ending, isRead, kindOf, preview, thumbnail } from './preview.js'

const A_PAGE = 24
const SAMPLE = 1000
const SIZES = [4 << 10, 64 << 10, 1 << 20, 16 << 20, 256 << 20]

const folderOf = (key) => key.slice(0, key.lastIndexOf('/') + 1)

function path(top, folder, shard) {
  const parts = folder.match(/[^/]*\//g) ?? []
  const step = (part, at) => link({ ...top, prefix: parts.slice(0, at + 1).join('') }, visible(part))
  const last = shard && link({ ...top, file: shard }, visible(shard.key.slice(folder.length)))
  return h('p', { class: 'trail' }, link(top, `${source(top)}/`), parts.map(step), last)
}

/** `entries` are `{ name, to, file? }`. Images make a grid, and all else a list. */
function listing(entries, next) {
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
    entries.length === 0 && quiet('There is nothing here.'),
    next && h('p', {}, link(next, 'Next page →')),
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

function folder(top, { prefix = '', token }, values) {
  const bucket = source(top)
  const page = ask('list', { bucket, prefix, token, most: A_PAGE, by_folder: true })
  const sample = page.value && ask('list', { bucket, prefix, most: SAMPLE }).value
  const short = (key) => key.slice(folderOf(prefix).length) || '(the folder itself)'
  const entries = ({ folders, files }) => [
    ...folders.map((prefix) => ({ name: short(prefix), to: { ...top, prefix } })),
    ...files.map((it) => ({ ...it, bucket })).map((file) => ({ name: short(file.key), file, to: { ...top, file } })),
  ]
  values.prefix ??= prefix
  return [
    heading('Look inside', !top.version && 'The bucket as it is now'),
    form(
      values,
      'Search',
      () => go({ ...top, prefix: values.prefix }),
      field(values, 'prefix', 'Names that begin with'),
    ),
    path(top, folderOf(prefix)),
    problem(page, 'The files are not known'),
    page.value && listing(entries(page.value), page.value.next && { ...top, prefix, token: page.value.next }),
    command(`aws s3 ls ${quoted(`s3://${bucket}/${prefix}`)}`),
    sample?.files.length > 0 && charts(sample),
  ]
}

function members(top, shard, from = 0) {
  const page = ask('members', { ...shard, offset: from, size: Math.max(0, shard.size - from) })
  if (!isRead(page, shard)) return problem(page, 'Its members are not known')
  const { files, next, is_damaged } = page.value
  const entry = (it) => {
    const file = { ...shard, ...it, offset: from + it.offset }
    return { name: it.member, file, to: { ...top, file, shard } }
  }
  return [
    is_damaged &&
      h(
        'p',
        { class: 'why' },
        'The shard is damaged, or it is no plain tar. Only the members before the damage are shown.',
      ),
    listing(files.map(entry), next && { ...top, file: shard, from: from + next }),
  ]
}

export function inside(place, values) {
  const { page, bucket, version, file, shard } = place
  const top = { page, bucket, version }
  if (!file) return folder(top, place, values)
  return [
    heading(visible(file.member ?? file.key.slice(folderOf(file.key).length)) || '/', bytes(file.size)),
    path(top, folderOf(file.key), shard),
    kindOf(file) === 'shard' && !shard
      ? members(top, file, place.from)
      : h('div', { class: 'preview stack' }, preview(file)),
    command(`aws s3 cp ${quoted(`s3://${file.bucket}/${file.key}`)} .`),
  ]
}
