// The used space on each day of the last year, and when the disks will be full.
import { remote } from './api.js'
import { bytes, html, plural } from './ui.js'

const year = remote('/console/growth.json')
const interval = 600_000 // between two requests, milliseconds; there is one new figure a day
let asked = 0

const date = new Intl.DateTimeFormat(undefined, { dateStyle: 'medium', timeZone: 'UTC' })
const timeOf = (day) => Date.parse(day.Date)

export function growth() {
  if (Date.now() - asked > interval) {
    asked = Date.now()
    year.refresh()
  }
  const { Days: days, BytesPerDay: rate, FullInDays: left } = year.value ?? {}
  if (!days?.length) return null
  const last = days.at(-1)
  return html`
    <section aria-label="The year of space">
      <h2>The year of space</h2>
      <p>On ${date.format(timeOf(last))}, ${bytes(last.UsedBytes)} of ${bytes(last.TotalBytes)} were used.${' '}
        ${left ? `The data grows by ${bytes(rate)} a day, so the disks will be full in about ${plural(left, 'day')}.` : 'The figures show no steady growth.'}</p>
      ${days.length > 1 && plot(days)}
    </section>`
}

function plot(days) {
  const [from, to] = [timeOf(days[0]), timeOf(days.at(-1))]
  const top = Math.max(1, ...days.map((d) => d.TotalBytes))
  const line = (field) => days.map((d) => `${(100 * (timeOf(d) - from)) / (to - from)},${100 - (98 * d[field]) / top}`).join(' ')
  return html`
    <figure class="year">
      <svg viewBox="0 0 100 100" preserveAspectRatio="none" aria-hidden="true">
        <polygon points=${`0,100 ${line('UsedBytes')} 100,100`} />
        <polyline points=${line('TotalBytes')} />
      </svg>
      <figcaption><span>${date.format(from)}</span><span>The line is the size of the filesystem.</span><span>${date.format(to)}</span></figcaption>
    </figure>`
}
