// Where the steward is. The browser's history has only numbers: what they stand for stays in this tab's memory.

import { h } from '../dom.js'

const places = new Map()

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
