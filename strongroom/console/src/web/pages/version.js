// A data set version: its identity, where it comes from, and its card.

import { read } from '../cluster.js'
import { h } from '../dom.js'
import { date } from '../format.js'
import { details, heading, problem, quiet, section } from '../ui.js'

export function version(bucket, name) {
  const top = [h('p', {}, h('a', { href: `#/buckets/${encodeURIComponent(bucket)}` }, `← ${bucket}`)), heading(name)]
  const stat = read('bucket stat', { argument: bucket, every: 30 })
  if (!stat.value) return [top, problem(stat, 'The bucket is not known')]
  const known = stat.value.flatMap(({ datasets }) => datasets ?? []).filter((version) => version.name === name)
  if (known.length === 0) return [top, quiet('There is no such version.')]
  // It never changes, and the audit records each reading.
  const shown = read('dataset show', { argument: name, every: 3600 })
  // The access key may be one of another cluster, or see another bucket of this name.
  const own = known.find(({ identity }) => identity === shown.value?.identity)
  if (!own) {
    return [
      top,
      known.map((version) => details(facts(version))),
      problem(shown, 'The card is not known'),
      shown.value && quiet('Your access key sees another version with this name.'),
      shown.error && quiet('To see cards, start the console with the AWS settings of a user who may list the bucket.'),
    ]
  }
  const { parent, source, card } = shown.value
  return [
    top,
    details([...facts(own), ['Parent', parent?.name], ['Source', source]]),
    section('Card', card ? h('pre', { class: 'text' }, card) : quiet('It has none.')),
  ]
}

const facts = ({ identity, created, prefix }) => [
  ['Identity', identity],
  ['Made', date(created)],
  ['Keys that begin with', prefix],
]
