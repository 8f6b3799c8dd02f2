// What all pages share: HTML templates, icons, and the form of numbers and times.
import { h } from './lib/preact.js'
import htm from './lib/htm.js'

// html makes elements. Values in a template become text or attributes, never HTML.
export const html = htm.bind(h)

// draw shows the present state of the page.
export const draw = () => dispatchEvent(new Event('draw'))

const paths = {
  ok: 'M20 6 9 17l-5-5',
  problem: 'M12 8v5m0 3.5v.1M10.3 3.9 2.5 17.5A2 2 0 0 0 4.2 20.5h15.6a2 2 0 0 0 1.7-3L13.7 3.9a2 2 0 0 0-3.4 0z',
  folder: 'M3 6.5A1.5 1.5 0 0 1 4.5 5H9l2 2.5h8.5A1.5 1.5 0 0 1 21 9v9a1.5 1.5 0 0 1-1.5 1.5h-15A1.5 1.5 0 0 1 3 18z',
  file: 'M14 3H7a1.5 1.5 0 0 0-1.5 1.5v15A1.5 1.5 0 0 0 7 21h10a1.5 1.5 0 0 0 1.5-1.5v-12zm0 0v4.5h4.5',
  other: 'M9 15l6-6m-4-2.5 1-1a4.2 4.2 0 0 1 6 6l-1 1m-4 4-1 1a4.2 4.2 0 0 1-6-6l1-1',
  upload: 'M12 16V4m-5 5 5-5 5 5M4 16v3.5h16V16',
  download: 'M12 4v12m-5-5 5 5 5-5M4 16v3.5h16V16',
  newFolder: 'M12 10.5v6m-3-3h6M3 6.5A1.5 1.5 0 0 1 4.5 5H9l2 2.5h8.5A1.5 1.5 0 0 1 21 9v9a1.5 1.5 0 0 1-1.5 1.5h-15A1.5 1.5 0 0 1 3 18z',
  past: 'M3.5 12a8.5 8.5 0 1 0 2.6-6.1M3.5 4v4.5H8M12 7.5V12l3 2',
  slow: 'M12 13.5 16 9M4.5 18.5a9 9 0 1 1 15 0',
  plus: 'M12 5v14M5 12h14',
  space: 'M4 4h16v16H4zm9 0v16m0-8h7',
  quota: 'M12 3.5a8.5 8.5 0 1 0 8.5 8.5H12zm3.5.8v4.2h4.2a8.5 8.5 0 0 0-4.2-4.2z',
  policy: 'm12 4 9 4.5-9 4.5-9-4.5zm-9 8.5 9 4.5 9-4.5M3 16.5l9 4.5 9-4.5',
  user: 'M12 12a4 4 0 1 0 0-8 4 4 0 0 0 0 8zm-7.5 8.5a7.5 5.5 0 0 1 15 0',
  group: 'M9 12a3.5 3.5 0 1 0 0-7 3.5 3.5 0 0 0 0 7zm-6.5 8a6.5 5 0 0 1 13 0m0-15a3.5 3.5 0 0 1 0 7m2.5 3.5c2 .8 3.5 2.4 3.5 4.5',
  disk: 'M3.5 13.5 6 5h12l2.5 8.5V19h-17zm0 0h17M17 16.2h.1',
  trash: 'M4.5 7h15M9.5 7V4h5v3M6.5 7l.8 13h9.4l.8-13',
  lock: 'M6 11h12v9H6zm2.5 0V7.5a3.5 3.5 0 0 1 7 0V11',
  close: 'M6 6l12 12M18 6 6 18',
}

export const icon = (name) => html`<svg class="icon" viewBox="0 0 24 24" aria-hidden="true"><path d=${paths[name]} /></svg>`

// bytes writes a size with three digits or so: 1.5 GiB.
export function bytes(n) {
  let unit = 0
  for (; n >= 1000 && unit < 6; unit++) n /= 1024
  return `${unit === 0 || n >= 100 ? Math.round(n) : n.toFixed(1)} ${['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB', 'EiB'][unit]}`
}

// Making a formatter takes much longer than using it.
const numbers = new Intl.NumberFormat('en')
const times = new Intl.DateTimeFormat(undefined, { dateStyle: 'medium', timeStyle: 'short' })

export const count = (n) => numbers.format(Math.round(n))

export const plural = (n, what) => `${count(n)} ${what}${n === 1 ? '' : 's'}`

// few writes a small number with as many digits as matter.
export const few = (n) => (n === 0 || n >= 100 ? count(n) : n >= 10 ? n.toFixed(0) : n.toFixed(1))

export const millis = (n) => (n >= 1000 ? `${(n / 1000).toFixed(1)} s` : n >= 10 ? `${Math.round(n)} ms` : `${n.toFixed(2)} ms`)

export const percent = (share) => `${Math.floor(100 * share)}%`

// ago says how long ago a moment was. It takes milliseconds since 1970.
export function ago(time) {
  const seconds = Math.max(0, (Date.now() - time) / 1000)
  for (const [length, unit] of [[86400, 'day'], [3600, 'hour'], [60, 'minute']]) {
    if (seconds >= length) return `${plural(Math.floor(seconds / length), unit)} ago`
  }
  return 'just now'
}

export const moment = (time) => times.format(new Date(time))

// std converts the node's times, in nanoseconds, to milliseconds.
export const std = (nanos) => nanos / 1e6

// bar shows a share of a whole.
export const bar = (share, label, kind = '') => html`
  <div class="bar ${kind}" role="meter" aria-label=${label} aria-valuemin="0" aria-valuemax="100" aria-valuenow=${Math.round(100 * share)}>
    <div style=${{ width: `${Math.min(100, 100 * share)}%` }}></div>
  </div>`

// notice reports a problem. kind is bad or warn.
export const notice = (kind, title, text = '') => html`
  <div class="notice ${kind}" role="alert">${icon('problem')}<div><b>${title}</b>${text && html`<p>${text}</p>`}</div></div>`

// empty stands in for a list without entries.
export const empty = (picture, text) => html`<p class="empty">${icon(picture)}<span>${text}</span></p>`

// head is the title of a page, with a sentence about it and its buttons.
export const head = (title, text, tools) => html`<div class="head"><div><h1>${title}</h1><p>${text}</p></div>${tools && html`<div class="tools">${tools}</div>`}</div>`
