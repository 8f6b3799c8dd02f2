// Plots of the last hour: operations, latency and throughput of all mounts together.
import { Component, createRef } from './lib/preact.js'
import { askJSON } from './api.js'
import { bytes, draw, few, html, millis } from './ui.js'

const interval = 10_000 // between two samples, milliseconds
let samples = []
let asked = 0

const css = (name) => getComputedStyle(document.documentElement).getPropertyValue(name)

// Steps between the lines of a grid for bytes.
const powers = Array.from({ length: 50 }, (_, i) => 2 ** i)

// Steps between the labels of the time axis, in seconds. They are whole minutes, so that no label comes twice.
const minutes = [1, 2, 5, 10, 15, 20, 30].map((n) => 60 * n)

const clock = new Intl.DateTimeFormat(undefined, { hour: '2-digit', minute: '2-digit', hourCycle: 'h23' })

const kinds = [
  { title: 'Operations', unit: (n) => `${few(n)}/s`, lines: [['Operations', '--accent', 'Ops']] },
  { title: 'Mean time of an operation', unit: millis, lines: [['Time', '--accent', 'MeanMillis']] },
  { title: 'File data', unit: (n) => `${bytes(n)}/s`, steps: powers, lines: [['Read', '--accent', 'Read'], ['Written', '--second', 'Written']] },
]

// columns converts the samples to uPlot's form. Where no leader answered, the lines have a gap.
const columns = (kind) => [samples.map((s) => s.Time), ...kind.lines.map(([, , field]) => samples.map((s) => (s.Known ? s[field] : null)))]

// period returns the time that the plots show: the last hour, or less if the node has not run for so long.
function period() {
  const now = Date.now() / 1000
  const first = samples.find((s) => s.Known)?.Time ?? now
  return [Math.max(now - 3600, Math.min(first, now - 300)), now]
}

class Plot extends Component {
  canvas = createRef()

  componentDidMount() {
    const { kind } = this.props
    const axis = { stroke: () => css('--muted'), grid: { stroke: () => css('--line'), width: 1 }, ticks: { show: false }, font: '12px system-ui' }
    const size = () => ({ width: this.canvas.current.clientWidth, height: 150 })
    this.plot = new uPlot({
      ...size(),
      padding: [8, 18, 0, 0], // the last label of the time axis may reach beyond the plot
      legend: { show: false },
      cursor: { y: false, points: { size: 6 }, drag: { x: false }, sync: { key: 'hour' } },
      hooks: { setCursor: [(u) => this.setState({ at: u.cursor.idx ?? null })] },
      scales: { x: { range: period }, y: { range: (u, min, max) => [0, Math.max(max * 1.1, 1)] } },
      axes: [{ ...axis, size: 26, space: 56, incrs: minutes, values: (u, times) => times.map((t) => clock.format(t * 1000)) },
        { ...axis, size: 72, space: 36, ...(kind.steps && { incrs: kind.steps }), values: (u, list) => list.map((n) => (n === 0 ? '0' : kind.unit(n))) }],
      series: [{}, ...kind.lines.map(([label, colour]) => ({ label, width: 1.5, stroke: () => css(colour), points: { show: false } }))],
    }, columns(kind), this.canvas.current)
    this.resized = new ResizeObserver(() => this.plot.setSize(size()))
    this.resized.observe(this.canvas.current)
    this.scheme = matchMedia('(prefers-color-scheme: dark)')
    this.redraw = () => this.plot.redraw()
    this.scheme.addEventListener('change', this.redraw)
  }

  componentWillUnmount() {
    this.resized.disconnect()
    this.scheme.removeEventListener('change', this.redraw)
    this.plot.destroy()
  }

  componentDidUpdate() {
    if (this.drawn === samples) return
    this.drawn = samples
    this.plot.setData(columns(this.props.kind))
  }

  // The title has the values under the pointer, or else the last ones, so that they can be read without
  // the picture.
  render({ kind }, { at }) {
    const s = samples[at ?? samples.length - 1]
    return html`
      <figure>
        <figcaption>
          <h3>${kind.title}${s && at != null && ` at ${clock.format(s.Time * 1000)}`}</h3>
          <p>${kind.lines.map(([label, colour, field]) => html`
            <span><i class=${`dot ${colour.slice(2)}`}></i>${kind.lines.length > 1 && `${label} `}<b>${s?.Known ? kind.unit(s[field]) : '–'}</b></span>`)}</p>
        </figcaption>
        <div class="canvas" ref=${this.canvas} aria-hidden="true"></div>
      </figure>`
  }
}

export function plots() {
  if (Date.now() - asked > interval) {
    asked = Date.now()
    askJSON('/console/history.json').then((list) => { samples = list; draw() }, () => (asked = 0))
  }
  return html`
    <section>
      <h2>The last hour, all mounts together</h2>
      <div class="plots">${kinds.map((kind) => html`<${Plot} kind=${kind} key=${kind.title} />`)}</div>
    </section>`
}
