// The steward's data sets, and the versions and the card of one.

import { ask, call } from '../calls.js'
import { h } from '../dom.js'
import { bytes, count, plural, visible } from '../format.js'
import { attempt, button, field, form, outcome, save } from '../forms.js'
import { command, details, heading, problem, quiet, section, table } from '../ui.js'
import { lineage } from './lineage.js'
import { go, link, source } from './places.js'
import { watch } from './watch.js'

const A_PAGE = 12

export const banner = (labels) => h('p', { class: 'label' }, [...new Set(labels.filter(Boolean))].join('  ·  '))

/** The newest first. Somebody with whom one version is shared may not list them. */
export function versions(bucket) {
  const answer = ask('dataset', { bucket })
  const named = answer.value?.versions.filter((it) => it.version)
  return { ...answer, value: named?.map((it) => ({ ...it, tag: `v${it.version}` })).reverse() }
}

export const choices = (all) => all.map(({ tag }) => [tag, tag])

const describe = (bucket, version) => ask('dataset', { bucket, version, query: { description: '' } })

const size = (it) =>
  it.shared_bytes === null
    ? 'size not counted'
    : `${plural(it.own_objects + it.shared_objects, 'object')}, ${bytes(it.own_bytes + it.shared_bytes)}`

function tile(bucket) {
  const [label, all] = [ask('label', { bucket }), versions(bucket)]
  if (!label.value) return h('li', {}, problem(label, bucket))
  watch({ bucket }, label.value)
  const newest = all.value?.[0]
  const card = newest && describe(bucket, newest.tag).value?.card
  return h(
    'li',
    {},
    h('h2', {}, link({ page: 'about', bucket, version: newest?.tag }, bucket)),
    h('span', { class: 'state busy' }, label.value),
    problem(all, 'Its versions are not known'),
    all.value &&
      quiet(newest ? `${plural(all.value.length, 'version')} · ${newest.tag}: ${size(newest)}` : 'No version yet'),
    card && h('p', { class: 'excerpt' }, card.slice(0, 300).replace(/^#+ */gm, '').replace(/\n+/g, '\n')),
  )
}

export function sets({ first = 0 }, values) {
  const own = ask('buckets', {}, 10)
  const shown = own.value?.slice(first, first + A_PAGE) ?? []
  const open = async () => {
    const name = values.name.trim().replace(/^s3:\/\/|\/$/g, '')
    if (!/^[a-z\d][a-z\d.-]{1,61}[a-z\d]$/.test(name) || name.includes('..'))
      throw new Error('No data set can have this name.')
    await call('label', { bucket: name })
    const [, bucket, version] = name.match(/^(.*?)(?:--(v\d+))?$/)
    go({ page: 'about', bucket, version })
  }
  return [
    banner(shown.map((bucket) => ask('label', { bucket }).value)),
    heading('Data sets', own.value && count(own.value.length)),
    h(
      'div',
      { class: 'stack' },
      problem(own, 'Your data sets are not known'),
      own.value === null && quiet('You may not list buckets.'),
      own.value?.length === 0 &&
        quiet(['You have none yet. ', link({ page: 'delivery' }, 'Take in your first delivery.')]),
      h('ul', { class: 'sets' }, shown.map(tile)),
      own.value?.length > first + A_PAGE && h('p', {}, link({ page: 'sets', first: first + A_PAGE }, 'Next page →')),
    ),
    section(
      'Open one that is shared with you',
      form(values, 'Open', open, field(values, 'name', 'Name', { required: true, placeholder: 'corpus--v1' })),
    ),
  ]
}

export function manifest(values, bucket, version) {
  const download = () =>
    attempt(values, async () => save('manifest.jsonl', await call('manifest', { bucket, version })))
  return section(
    `Proof of ${version}`,
    quiet('The manifest lists every object with its checksums, signed by the cluster.'),
    h(
      'div',
      { class: 'buttons' },
      button('Download the manifest', download),
      command(`strongroom dataset manifest s3://${bucket} ${version}`),
    ),
    outcome(values),
  )
}

function described(answer) {
  if (!answer.value) return problem(answer, 'The card is not known')
  const { identity, created, parent, source, card } = answer.value
  return [
    details([
      ['Made', created.slice(0, 10)],
      ['Identity', identity],
      ['Parent', parent?.name],
      ['Source', source && visible(source)],
    ]),
    section('Card', card ? h('pre', { class: 'text' }, card) : quiet('It has none.')),
  ]
}

export function about(place, values) {
  const { bucket, version } = place
  const all = versions(bucket)
  const columns = [
    { title: 'Version', value: (it) => it.version, show: ({ tag }) => link({ ...place, version: tag }, tag) },
    { title: 'Made', value: (it) => it.created, show: (it) => it.created.slice(0, 10) },
    { title: 'Keys that begin with', value: (it) => visible(it.prefix ?? 'anything') },
    { title: 'Size', value: (it) => it.own_bytes + it.shared_bytes, show: size, number: true },
  ]
  const { labels = [], drawing } = version ? lineage(place, describe(bucket, version).value?.identity) : {}
  return [
    // It takes the place of the page's own banner. Without a placeholder, the heading would lose the focus.
    labels.length > 1 ? banner(labels) : h('p', { hidden: true }),
    heading(source(place)),
    h('div', { class: 'stack' }, version && described(describe(bucket, version))),
    drawing,
    version && manifest(values, bucket, version),
    all.status !== 403 &&
      section(
        'All versions',
        problem(all, 'They are not known'),
        all.value && table('versions', { columns, rows: all.value, what: 'versions', descending: true }),
        command(`strongroom dataset ls s3://${bucket}`),
      ),
  ]
}
