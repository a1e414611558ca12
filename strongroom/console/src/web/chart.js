// Line charts over time.

import { h, svg } from './dom.js'
import { redraw } from './cluster.js'

const WIDTH = 600
const HEIGHT = 150
/** Longer without an answer, and the line has a gap. */
const GAP_MS = 60_000
/** An older point is not the present value. */
const CURRENT_MS = 25_000

let pointed

/** The next of 1, 2, 5, 10, … above a value, so that the axis has a round end. In bytes, of 1, 2, 4, 8, …. */
function roundUp(value, binary) {
  if (!(value > 0)) return 1
  if (binary) return 2 ** Math.ceil(Math.log2(value))
  const power = 10 ** Math.floor(Math.log10(value))
  return [1, 2, 5, 10].find((step) => step * power >= value) * power
}

function path(points, name, x, y) {
  let drawing = false
  let before = -Infinity
  return points
    .map((point) => {
      const value = point[name]
      const broken = value === null || point.at - before > GAP_MS
      before = point.at
      if (value === null) {
        drawing = false
        return ''
      }
      const move = drawing && !broken ? 'L' : 'M'
      drawing = true
      return `${move}${x(point.at).toFixed(1)} ${y(value).toFixed(1)}`
    })
    .join('')
}

/** `lines` are `[name in the points, title]`. What the pointer is at is shown in numbers; else the last values. */
export function chart({ title, points, lines, format, binary }) {
  const first = points[0]?.at ?? 0
  const span = Math.max(60_000, (points.at(-1)?.at ?? 0) - first)
  const top = roundUp(Math.max(0, ...points.flatMap((point) => lines.map(([name]) => point[name] ?? 0))), binary)
  const x = (at) => ((at - first) / span) * WIDTH
  const y = (value) => HEIGHT - (value / top) * (HEIGHT - 4)
  const shown = points.find(({ at }) => at === pointed) ?? points.findLast(({ at }) => at > Date.now() - CURRENT_MS)
  const point = (event) => {
    const box = event.currentTarget.getBoundingClientRect()
    const at = first + ((event.clientX - box.left) / box.width) * span
    const nearest = points.reduce(
      (best, one) => (Math.abs(one.at - at) < Math.abs(best.at - at) ? one : best),
      points[0],
    )
    if (nearest && nearest.at !== pointed) {
      pointed = nearest.at
      redraw()
    }
  }
  const leave = () => {
    pointed = undefined
    redraw()
  }
  const value = (name) => (shown?.[name] === null || shown === undefined ? '–' : format(shown[name]))
  const summary = lines.map(([name, text]) => `${text} ${value(name)}`).join(', ')
  const time = (at) => new Date(at).toLocaleTimeString([], { hour: '2-digit', minute: '2-digit' })
  return h(
    'figure',
    { class: 'chart' },
    h(
      'figcaption',
      {},
      h('h3', {}, title),
      lines.map(([name, text], at) =>
        h('span', { class: `legend line-${at}` }, `${text} `, h('strong', {}, value(name))),
      ),
    ),
    h(
      'div',
      { class: 'plot', onpointermove: point, onpointerleave: leave },
      h('span', { class: 'top' }, format(top)),
      svg(
        'svg',
        {
          viewBox: `0 0 ${WIDTH} ${HEIGHT}`,
          preserveAspectRatio: 'none',
          role: 'img',
          'aria-label': `${title}: ${summary}`,
        },
        [0.5, 1].map((part) => svg('line', { class: 'grid', x1: 0, x2: WIDTH, y1: y(top * part), y2: y(top * part) })),
        svg('line', { class: 'base', x1: 0, x2: WIDTH, y1: HEIGHT, y2: HEIGHT }),
        lines.map(([name], at) => svg('path', { class: `line-${at}`, d: path(points, name, x, y) })),
        points.some(({ at }) => at === pointed) &&
          svg('line', { class: 'pointed', x1: x(pointed), x2: x(pointed), y1: 0, y2: HEIGHT }),
      ),
    ),
    h(
      'div',
      { class: 'times' },
      points.length > 1
        ? [h('span', {}, time(first)), h('span', {}, time((shown ?? points.at(-1)).at))]
        : h('span', {}, 'The first values appear after some seconds.'),
    ),
  )
}
