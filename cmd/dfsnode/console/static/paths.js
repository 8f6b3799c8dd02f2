// Paths of files. They are percent-encoded everywhere, as in the links that the node sends. So names that are not
// valid Unicode work, too. A path is empty for the root, and otherwise begins with a slash.
import { html } from './ui.js'

// url returns the address of a file. Only paths below /v1/past lead through .snapshots.
export const url = (path) => (/\/\.snapshots(\/|$)/.test(path) ? '/v1/past' : '/v1/fs') + path

// trash is the name under which .snapshots has what was deleted from a directory lately.
export const trash = '.trash'

export const decoded = (path) => {
  try {
    return decodeURIComponent(path)
  } catch {
    return path
  }
}

export const encoded = (path) => path.split('/').map(encodeURIComponent).join('/')

// canonical returns one spelling for all ways to encode a path, for comparisons.
export const canonical = (path) => path.replace(/%([0-9a-f]{2})/gi, (_, hex) => String.fromCharCode(parseInt(hex, 16))).replace(/\/$/, '')

export const lastName = (path) => path.slice(path.lastIndexOf('/') + 1)

export const parent = (path) => path.slice(0, path.lastIndexOf('/'))

export const pathOf = (entry) => entry.href.replace(/^\/v1\/[a-z]+/, '')

// asParameter makes a path a value in a query.
export const asParameter = (path) => path.replaceAll('&', '%26').replaceAll('+', '%2B').replaceAll(';', '%3B')

// link returns the address of a directory on a page.
export const link = (path, page = 'files') => `#/${page}${path || '/'}`

// linked returns the directory in the address of the page.
export const linked = () => location.hash.replace(/^#\/?[a-z]*/, '').replace(/\/+$/, '')

// past splits a path: base is the directory whose .snapshots it leads through, and rest is the path in the snapshot.
// present is the path that the same file has in the present.
export function past(path) {
  const [, base = path, snapshot, rest = ''] = path.match(/^(.*?)\/\.snapshots\/([^/]+)(.*)$/) ?? []
  return { base, snapshot, rest, present: base + rest }
}

// crumbs is the title of a page about a directory, with links to those above it.
export function crumbs(dir, page) {
  const { base, snapshot, present } = past(dir)
  const names = present.split('/')
  const to = (i) => {
    const path = names.slice(0, i + 1).join('/')
    const inPast = snapshot && (path.length > base.length || (path === base && snapshot !== trash))
    return link(inPast ? `${base}/.snapshots/${snapshot}${path.slice(base.length)}` : path, page)
  }
  return html`
    <nav class="crumbs" aria-label="Folder">
      <h1>${names.map((name, i) => html`${i > 0 && html`<span aria-hidden="true"> / </span>`}<a href=${to(i)}
        aria-current=${i === names.length - 1 ? 'location' : null}>${i ? decoded(name) : 'All files'}</a>`)}</h1>
    </nav>`
}
