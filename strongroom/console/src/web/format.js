// Numbers and times as people read them. Units are those of the commands.

const UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB', 'EiB']
const whole = new Intl.NumberFormat('en')

export const count = (number) => whole.format(Math.round(number))

export function bytes(number) {
  const unit = number < 1024 ? 0 : Math.min(UNITS.length - 1, Math.floor(Math.log2(number) / 10))
  const value = number / 1024 ** unit
  return `${value < 100 && unit > 0 ? value.toFixed(1) : Math.round(value)} ${UNITS[unit]}`
}

export const percent = (part, all) =>
  all > 0 ? `${((100 * part) / all).toFixed(part && part < all / 100 ? 1 : 0)} %` : '–'

export const plural = (number, one, many = `${one}s`) => `${count(number)} ${number === 1 ? one : many}`

const STEPS = [
  [60, 1, 'second'],
  [3600, 60, 'minute'],
  [2 * 86400, 3600, 'hour'],
  [Infinity, 86400, 'day'],
]

/** A duration, in the largest unit that still says enough. */
export function duration(seconds) {
  const [, size, unit] = STEPS.find(([below]) => seconds < below)
  return plural(Math.max(0, Math.round(seconds / size)), unit)
}

/** A duration in seconds, as small as those of requests. */
export function latency(seconds) {
  if (seconds < 1) return `${(1000 * seconds).toFixed(seconds < 0.01 ? 1 : 0)} ms`
  return `${seconds.toFixed(1)} s`
}

export const date = (milliseconds) => new Date(milliseconds).toISOString().slice(0, 10)

/** The time of day, with its date if that is not today's. */
export function time(milliseconds) {
  const at = new Date(milliseconds)
  return at.toDateString() === new Date().toDateString() ? at.toLocaleTimeString() : at.toLocaleString()
}

/** How long ago, or how far ahead. */
export function relative(milliseconds, now = Date.now()) {
  const seconds = (milliseconds - now) / 1000
  return seconds < 0 ? `${duration(-seconds)} ago` : `in ${duration(seconds)}`
}

const UNSEEN = /[\p{Cc}\p{Bidi_Control}\u200b\ufeff]/gu

/** A name in which nothing is hidden or turned round. */
export const visible = (name) => name.replace(UNSEEN, (it) => `\\u${it.charCodeAt(0).toString(16).padStart(4, '0')}`)

/** A word for a shell. */
export function quoted(word) {
  if (/^[\w./:,=+@%-]+$/.test(word)) return word
  if (visible(word) === word) return `'${word.replaceAll("'", "'\\''")}'`
  return `$'${visible(word.replace(/['\\]/g, '\\$&'))}'`
}
