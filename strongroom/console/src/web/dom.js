// Elements, and how a page is brought up to date.
//
// Pages describe all of themselves on each update. `update` changes only what differs, so focus, selection and scroll
// position stay. Text is only ever set as text: there is no way from here to markup.

const SVG = 'http://www.w3.org/2000/svg'

function build(element, properties, children) {
  for (const [name, value] of Object.entries(properties ?? {})) {
    if (value === undefined || value === null || value === false) continue
    if (name.startsWith('on')) element[name] = value
    else if (name === 'style') for (const [rule, to] of Object.entries(value)) element.style.setProperty(rule, to)
    else element.setAttribute(name, value === true ? '' : value)
  }
  element.append(...children.flat(Infinity).filter((child) => child || child === 0))
  return element
}

/** An element: `h('a', { href: '#/' }, 'Overview')`. Missing properties and children are left out. */
export const h = (tag, properties, ...children) => build(document.createElement(tag), properties, children)

/** An element of a drawing. */
export const svg = (tag, properties, ...children) => build(document.createElementNS(SVG, tag), properties, children)

const EVENTS = 'click input change submit pointermove pointerleave keydown error dragover drop'
const HANDLERS = EVENTS.split(' ').map((name) => `on${name}`)

function updateElement(old, next) {
  for (const { name } of [...old.attributes]) {
    // The browser opens and closes these itself.
    if (!next.hasAttribute(name) && name !== 'open' && name !== 'style') old.removeAttribute(name)
  }
  for (const { name, value } of next.attributes) {
    if (name !== 'style' && old.getAttribute(name) !== value) old.setAttribute(name, value)
  }
  if (old.style.cssText !== next.style.cssText) old.style.cssText = next.style.cssText
  // After somebody has typed, the attribute has no effect.
  if (old.type === 'text' && old.value !== next.value) old.value = next.value
  if (old.type === 'checkbox') old.checked = next.checked
  for (const name of HANDLERS) old[name] = next[name]
  update(old, [...next.childNodes])
}

/** Makes `children` the content of `parent`, by as few changes as possible. */
export function update(parent, children) {
  const existing = [...parent.childNodes]
  children.forEach((next, at) => {
    const old = existing[at]
    if (!old) parent.append(next)
    else if (old.nodeName !== next.nodeName || old.id !== next.id) old.replaceWith(next)
    else if (old.nodeType === Node.TEXT_NODE) {
      if (old.data !== next.data) old.data = next.data
    } else updateElement(old, next)
  })
  for (const old of existing.slice(children.length)) old.remove()
}
