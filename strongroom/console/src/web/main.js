// The pages, and how to get from one to the other: `#/disks` is the page of disks.

import { follow, redraw } from './cluster.js'
import { h, update } from './dom.js'
import { access } from './pages/access.js'
import { buckets } from './pages/buckets.js'
import { disks } from './pages/disks.js'
import { events } from './pages/events.js'
import { overview } from './pages/overview.js'
import { performance } from './pages/performance.js'
import { servers } from './pages/servers.js'
import { takedown } from './pages/takedown.js'
import { traffic } from './pages/traffic.js'
import { work } from './pages/work.js'
import { followPulse } from './pulse.js'
import { needed } from './state.js'

const PAGES = [
  ['', 'Overview', overview],
  ['disks', 'Disks', disks],
  ['work', 'Work', work],
  ['events', 'Events', events],
  ['servers', 'Servers', servers],
  ['performance', 'Performance', performance],
  ['traffic', 'Traffic', traffic],
  ['buckets', 'Buckets', buckets],
  ['access', 'Access', access],
  ['takedown', 'Take down', takedown],
]

/** The words of the address after `#/`. */
const place = () => location.hash.replace(/^#\/?/, '').split('/').map(decoded)

function decoded(word) {
  try {
    return decodeURIComponent(word)
  } catch {
    // Somebody has typed a lone `%`.
    return word
  }
}

function navigation(current, urgent) {
  const link = ([path, title]) =>
    h(
      'li',
      {},
      h(
        'a',
        { href: `#/${path}`, 'aria-current': path === current && 'page' },
        title,
        path === '' && urgent > 0 && h('span', { class: 'badge' }, urgent, h('span', { class: 'unseen' }, ' need you')),
      ),
    )
  return [
    h('a', { class: 'brand', href: '#/' }, h('img', { src: 'icon.svg', alt: '', width: 22, height: 22 }), 'Strongroom'),
    h(
      'nav',
      { 'aria-label': 'Pages' },
      h('ul', {}, PAGES.map(link), h('li', {}, h('a', { href: 'steward.html' }, 'Your data sets'))),
    ),
  ]
}

let shown

function draw() {
  const [path, ...rest] = place()
  const [name, title, page] = PAGES.find(([known]) => known === path) ?? PAGES[0]
  const state = needed()
  const urgent = state.findings.filter(({ level }) => level !== 'info').length
  update(document.getElementById('navigation'), navigation(name, urgent))
  const main = document.getElementById('main')
  const address = [name, ...rest].join('/')
  if (address !== shown) main.replaceChildren()
  update(main, [page(state, ...rest)].flat(Infinity).filter(Boolean))
  document.title = `${title} – Strongroom`
  if (shown !== undefined && address !== shown) {
    document.querySelector('nav [aria-current]')?.scrollIntoView({ block: 'nearest', inline: 'center' })
    // Whoever follows a link without seeing the page hears where it leads.
    main.querySelector('h1')?.focus({ preventScroll: true })
    scrollTo(0, 0)
  }
  shown = address
}

// As an address, `#main` would be another page.
document.querySelector('.skip').onclick = (event) => {
  event.preventDefault()
  document.getElementById('main').focus()
}
addEventListener('hashchange', redraw)
follow(draw)
followPulse('metadata')
