// Where the steward is. The browser's history has only numbers: what they stand for stays in this tab's memory.

import { h } from '../dom.js'

const places = new Map()
/** How far down each place was left. */
const offsets = new Map()
/** Where the page scrolls to while its parts arrive, until the steward takes over. */
let wantedOffset

/** `{ page, bucket, version, … }`. After a reload it is the first page. */
export const here = () => places.get(location.hash) ?? { page: 'sets' }

export function go(place) {
  const hash = `#${crypto.getRandomValues(new Uint32Array(1))}`
  places.set(hash, place)
  location.hash = hash
}

export function link(place, content, more) {
  const onclick = (event) => {
    event.preventDefault()
    go(place)
  }
  return h('a', { href: '#', onclick, ...more }, content)
}

/** The name under which S3 shows the version, or else the bucket. */
export const source = ({ bucket, version }) => (version ? `${bucket}--${version}` : bucket)

/** Call it before the page that is left is emptied. */
export function keepOffset({ oldURL }) {
  offsets.set(new URL(oldURL).hash, wantedOffset ?? scrollY)
  wantedOffset = offsets.get(location.hash) ?? 0
}

export function restoreOffset() {
  if (wantedOffset === undefined) return
  scrollTo(0, wantedOffset)
  if (scrollY >= wantedOffset - 1) wantedOffset = undefined
}

// The browser would restore the offset at once, on a page that is still empty.
history.scrollRestoration = 'manual'
new ResizeObserver(restoreOffset).observe(document.getElementById('main'))
for (const event of ['wheel', 'pointerdown', 'keydown']) addEventListener(event, () => (wantedOffset = undefined))
