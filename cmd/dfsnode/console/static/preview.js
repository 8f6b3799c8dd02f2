// What the dialog of a file shows: a picture or the beginning of a text, and the nodes that store the bytes.
import { ask, askJSON } from './api.js'
import { bytes, plural } from './ui.js'

const images = { png: 'png', jpg: 'jpeg', jpeg: 'jpeg', gif: 'gif', webp: 'webp', avif: 'avif', bmp: 'bmp', svg: 'svg+xml', ico: 'x-icon' }
const imageMax = 32 << 20 // bytes
const textMax = 64 << 10 // bytes

// describe calls found with each part that it finds. A file without a preview is no error.
export async function describe(e, signal, found) {
  if (e.type !== 'file') return
  const parts = [places(e, signal), e.size === 0 ? null : images[ending(e.name)] ? picture(e, signal) : text(e, signal)]
  for (const part of parts) {
    Promise.resolve(part).then((about) => about && !signal.aborted && found(about), () => {})
  }
}

const ending = (name) => name.slice(name.lastIndexOf('.') + 1).toLowerCase()

async function picture(e, signal) {
  if (e.size > imageMax) return null
  const answer = await ask(e.href, { signal })
  return { image: await dataURL(new Blob([await answer.arrayBuffer()], { type: `image/${images[ending(e.name)]}` })) }
}

// The user can open the address of a picture in a tab of its own, and there an SVG runs its scripts. A data: URL has no
// origin, so the node refuses their requests. A blob: URL would have the origin of the console.
const dataURL = (blob) => new Promise((resolve, reject) => {
  const reader = new FileReader()
  reader.onload = () => resolve(reader.result)
  reader.onerror = () => reject(reader.error)
  reader.readAsDataURL(blob)
})

async function text(e, signal) {
  const answer = await ask(e.href, { signal, headers: { Range: `bytes=0-${textMax - 1}` } })
  // Throws if this is no text. The last character may be cut.
  const start = new TextDecoder('utf-8', { fatal: true }).decode(await answer.arrayBuffer(), { stream: true })
  if (start.includes('\0')) return null
  return { text: e.size > textMax ? `${start}…` : start }
}

async function places(e, signal) {
  const { nodes, inline, more } = await askJSON(`${e.href}?replicas`, { signal })
  const list = nodes.map((n) => (n.bytes === nodes[0].bytes ? n.id : `${n.id} (${bytes(n.bytes)})`)).join(', ')
  if (!nodes.length) return { places: inline ? 'all nodes, with the metadata' : 'nowhere: it has no data' }
  return { places: `${list}${inline ? `; ${bytes(inline)} with the metadata` : ''}${more ? ` (the first ${plural(more, 'byte')})` : ''}` }
}
