// The steward's pages. A page of a data set is drawn only under its label, and only while the steward may read it.

import { ask, forget } from '../calls.js'
import { follow, redraw } from '../cluster.js'
import { h, update } from '../dom.js'
import { followPulse } from '../pulse.js'
import { receipt } from '../receipt.js'
import { forgetTables, heading, problem } from '../ui.js'
import { compare } from './compare.js'
import { delivery } from './delivery.js'
import { inside } from './inside.js'
import { here, keepOffset, link, restoreOffset, source } from './places.js'
import { readers } from './readers.js'
import { about, banner, sets, versions } from './sets.js'
import { share } from './share.js'
import { takedown } from './takedown.js'
import { unwatch, watch } from './watch.js'

const GENERAL = {
  sets: ['Data sets', sets],
  delivery: ['Take in a delivery', delivery],
  receipts: [
    'Receipts',
    (_, values) => [banner(['A receipt may have names of any label']), heading('Receipts'), receipt(values)],
  ],
}
const OF_A_SET = {
  about: ['Versions', about],
  inside: ['Look inside', inside],
  compare: ['Compare', compare],
  share: ['Share', share],
  readers: ['Who has read it?', readers],
  takedown: ['Take down', takedown],
}
const FOR_THE_OWNER = ['readers', 'takedown']
const NOT_FOR_EVERY_READER = ['compare', 'share', ...FOR_THE_OWNER]

/** What the page's forms hold. */
let values = {}
/** Why the page is closed. */
let closed
let hasMoved = false
/** The open data set, and its pages that would refuse this user. Asked once, since the audit records each refusal. */
let refusing = {}

function leave(why) {
  ;[closed, values, hasMoved] = [why, {}, true]
  forget()
  unwatch()
  forgetTables()
  document.getElementById('dialog').close()
  for (const id of ['main', 'notice', 'dialog']) document.getElementById(id).replaceChildren()
  redraw()
}

/** `undefined` until the answers are there. Where one is in doubt, the page is offered, and says itself what is wrong. */
function refusingPages(bucket) {
  const isOpen = ({ value, error }) => value === undefined && !error
  const own = ask('buckets', {})
  if (isOpen(own)) return
  if (own.value?.includes(bucket)) return []
  const all = versions(bucket)
  if (isOpen(all)) return
  if (all.status === 403) return NOT_FOR_EVERY_READER
  const shares = ask('shares', { bucket })
  if (isOpen(shares)) return
  if (shares.status === 403) return ['share', ...FOR_THE_OWNER]
  return own.value ? FOR_THE_OWNER : []
}

function navigation({ page, bucket, version }) {
  if (bucket !== refusing.bucket) refusing = { bucket }
  if (bucket && !closed) refusing.pages ??= refusingPages(bucket)
  const isOffered = ([to]) => to === page || !(refusing.pages ?? NOT_FOR_EVERY_READER).includes(to)
  const links = (pages, of) =>
    Object.entries(pages)
      .filter(isOffered)
      .map(([to, [title]]) => h('li', {}, link({ ...of, page: to }, title, { 'aria-current': to === page && 'page' })))
  return [
    h('a', { class: 'brand', href: '/' }, h('img', { src: 'icon.svg', alt: '', width: 22, height: 22 }), 'Strongroom'),
    h(
      'nav',
      { 'aria-label': 'Pages' },
      h('ul', {}, links(GENERAL)),
      bucket && !closed && [h('p', {}, source({ bucket, version })), h('ul', {}, links(OF_A_SET, { bucket, version }))],
    ),
  ]
}

function content(place, page) {
  if (closed) {
    return [heading('This page is closed'), h('p', { class: 'why' }, closed), h('p', {}, link(place, 'Try again'))]
  }
  if (!place.bucket) return page(place, values)
  const label = ask('label', { bucket: source(place) })
  if (label.error) leave(label.error)
  if (!label.value) return problem({})
  watch({ bucket: source(place) }, label.value)
  return [banner([label.value]), page(place, values)]
}

function draw() {
  const place = here()
  const [title, page] = GENERAL[place.page] ?? OF_A_SET[place.page]
  const main = document.getElementById('main')
  update(main, [content(place, page)].flat(Infinity).filter(Boolean))
  update(document.getElementById('navigation'), navigation(place))
  document.title = `${title} – Strongroom`
  if (hasMoved && main.querySelector('h1')) {
    main.querySelector('h1').focus({ preventScroll: true })
    hasMoved = false
  }
  restoreOffset()
}

document.querySelector('.skip').onclick = (event) => {
  event.preventDefault()
  document.getElementById('main').focus()
}
// The browser would open a file that is dropped beside its place.
for (const event of ['dragover', 'drop']) addEventListener(event, (it) => it.preventDefault())
addEventListener('hashchange', (event) => {
  keepOffset(event)
  leave()
})
addEventListener('shutout', ({ detail }) => leave(detail))
addEventListener('back', () => closed && leave())
follow(draw)
followPulse('gateway')
