// A treemap: each entry of a folder is a rectangle whose area is its size.
import { Component, createRef } from './lib/preact.js'
import { html } from './ui.js'

// squarify divides a rectangle among items, which have a value above 0. It fills one row after the other along the
// shorter side, and ends a row when another item would make its rectangles less square (Bruls, Huizing and van Wijk,
// "Squarified Treemaps"). That works best with the largest items first.
export function squarify(items, width, height) {
  const scale = (width * height) / items.reduce((sum, item) => sum + item.value, 0)
  const placed = []
  for (let x = 0, y = 0; placed.length < items.length; ) {
    const upright = width - x >= height - y
    const side = upright ? height - y : width - x
    const thickness = (row) => (row.reduce((sum, item) => sum + item.value, 0) * scale) / side
    const worst = (row) => {
      const square = thickness(row) ** 2
      return Math.max(...row.map(({ value }) => Math.max(square / (value * scale), (value * scale) / square)))
    }
    let row = [items[placed.length]]
    for (const next of items.slice(placed.length + 1)) {
      if (worst([...row, next]) > worst(row)) break
      row = [...row, next]
    }
    const thick = thickness(row)
    let along = 0
    for (const item of row) {
      const long = (item.value * scale) / thick
      placed.push(upright ? { item, x, y: y + along, w: thick, h: long } : { item, x: x + along, y, w: long, h: thick })
      along += long
    }
    if (upright) x += thick
    else y += thick
  }
  return placed
}

// In pixels; style.css has the same.
const gap = 3
const titleHeight = 26

const place = ({ x, y, w, h }) => ({ left: `${x}px`, top: `${y}px`, width: `${w - gap}px`, height: `${h - gap}px` })

// visible lays items out, with a gap after each, and leaves out those that are too small to be seen.
const visible = (items, width, height) =>
  squarify(items.filter((item) => item.value > 0), width + gap, height + gap).filter(({ w, h }) => w > gap + 1 && h > gap + 1)

// Treemap draws items, each {name, value, text, colour, href, inner}. inner has the items of the next level.
export class Treemap extends Component {
  state = { width: 0, height: 0 }
  area = createRef()

  componentDidMount() {
    this.resized = new ResizeObserver(([{ contentRect: { width, height } }]) => this.setState({ width, height }))
    this.resized.observe(this.area.current)
  }

  componentWillUnmount() {
    this.resized.disconnect()
  }

  render({ items }, { width, height }) {
    // The table below has the same links, for the keyboard and for screen readers.
    return html`<div class="treemap" ref=${this.area} aria-hidden="true">${width > 0 && visible(items, width, height).map(box)}</div>`
  }
}

function box(at) {
  const { item, w, h } = at
  const inner = w > 90 && h > 80 ? visible(item.inner ?? [], w - 3 * gap, h - 2 * gap - titleHeight) : []
  return html`
    <a href=${item.href} tabindex="-1" class=${item.colour} style=${place(at)} title=${`${item.name}: ${item.text}`}>
      ${w > 44 && h > titleHeight && html`<p class=${!inner.length && h > 50 ? 'stacked' : ''}><b>${item.name}</b>${(w > 150 || (!inner.length && h > 50 && w > 66)) && html`<span>${item.text}</span>`}</p>`}
      <div>${inner.map((part) => html`
        <div style=${place(part)} title=${`${item.name}/${part.item.name}: ${part.item.text}`}>
          ${part.w > 66 && part.h > 42 && html`<p class="stacked"><span>${part.item.name}</span><span>${part.item.text}</span></p>`}
        </div>`)}</div>
    </a>`
}
