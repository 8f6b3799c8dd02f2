// The page that shows what uses the space of a folder.
import { askJSON } from './api.js'
import { crumbs, link, linked, past, url } from './paths.js'
import { folderQuota, limits, quotaLines } from './quotas.js'
import { Treemap } from './treemap.js'
import { bar, bytes, count, draw, empty, html, icon, notice, percent, plural } from './ui.js'

const entriesShown = 50 // of each folder

const measures = [
  { order: 'size', name: 'Size', of: (size) => size.bytes, write: bytes },
  { order: 'files', name: 'Number of files', of: (size) => size.files + size.dirs, write: count },
]

const state = { dir: '', measure: measures[0], usage: null, failure: '', counting: null }

// contents says how many files and folders a directory has, from its entry in a reply to ?usage.
export const contents = (size) => plural(size.files, 'file') + (size.dirs > 1 ? ` and ${plural(size.dirs - 1, 'folder')}` : '')

export async function openSpace(account) {
  closeSpace()
  const counting = new AbortController()
  Object.assign(state, { dir: linked(), usage: null, failure: '', counting })
  if (account?.Operator) limits.read()
  draw()
  try {
    const query = `usage&depth=2&limit=${entriesShown}&order=${state.measure.order}&by_user&retained`
    state.usage = await askJSON(`${url(state.dir)}?${query}`, { signal: counting.signal })
  } catch (error) {
    if (!counting.signal.aborted) state.failure = error.status === 404 ? 'There is no such folder.' : error.message
  }
  draw()
}

// closeSpace stops the count, which takes seconds in a large tree.
export const closeSpace = () => state.counting?.abort()

// items returns the entries of a directory for the treemap and the table. The first folders get a colour of their own.
function items(dir, path) {
  const { of, write } = state.measure
  let folders = 0
  const list = (dir.entries ?? []).map((e) => ({
    entry: e, name: e.name, value: of(e), text: write(of(e)), colour: e.is_dir ? `hue${folders++ % 8}` : 'plain',
    // The reply does not have the exact name if that is no valid Unicode. The list of files does.
    href: e.is_dir && !e.name.includes('\ufffd') ? link(`${path}/${encodeURIComponent(e.name)}`, 'space') : link(path),
    inner: items(e, path),
  }))
  if (dir.more) list.push({ name: `${count(dir.more)} smaller`, value: dir.rest ? of(dir.rest) : 0, text: write(dir.rest ? of(dir.rest) : 0), colour: 'plain', href: link(path) })
  return list
}

export function space(cluster, account) {
  const top = state.usage?.top
  const manages = account.Operator && !past(state.dir).snapshot
  const choose = (measure) => () => {
    state.measure = measure
    openSpace()
  }
  return html`
    <section>
      <div class="toolbar">
        ${crumbs(state.dir, 'space')}
        <div class="tools">
          <div class="segments" role="radiogroup" aria-label="Compare by">
            ${measures.map((m) => html`<label><input type="radio" class="hidden" name="measure" checked=${m === state.measure} onChange=${choose(m)} />${m.name}</label>`)}
          </div>
          <a class="button" href=${link(state.dir)}>${icon('folder')}Show the files</a>
          ${manages && top && html`<button onClick=${() => folderQuota(state.dir, top)}>${icon('quota')}Quota</button>`}
        </div>
      </div>
      ${state.failure ? notice('bad', state.failure) : !top && html`<p class="empty" role="status">Counting…</p>`}
      ${top && html`${totals(top)} ${manages && quotaLines(state.dir)} ${chart(top)}`}
    </section>
    ${state.usage?.users?.length > 1 && owners(state.usage)}`
}

function totals(top) {
  const kept = [top.snapshot_bytes > 0 && `snapshots keep ${bytes(top.snapshot_bytes)}`, top.trash_bytes > 0 && `the trash has ${bytes(top.trash_bytes)}`].filter(Boolean)
  return html`
    <p class="total"><b>${bytes(top.bytes)}</b> ${contents(top)}${kept.length > 0 && `. In addition, ${kept.join(' and ')}.`}</p>
    ${top.unreadable > 0 && html`<p class="muted">Not counted: ${plural(top.unreadable, 'folder')} that you may not read.</p>`}`
}

const share = (value, top) => value / (state.measure.of(top) || 1)

const shareCell = (value, top, name) => html`<td class="share"><div>${bar(share(value, top), `Share of ${name}`)}<span>${percent(share(value, top))}</span></div></td>`

function chart(top) {
  const list = items(top, state.dir)
  if (!list.length) return empty('folder', 'This folder is empty.')
  return html`
    ${list.some((item) => item.value > 0) && html`<${Treemap} items=${list} />`}
    <table class="list ranks">
      <thead><tr><th>The largest first</th><th class="number">${state.measure.name}</th><th class="wide-only">Contents</th><th>Share</th></tr></thead>
      <tbody>
        ${list.map(({ entry: e, ...item }) => html`
          <tr class=${item.colour}>
            <th scope="row"><a href=${item.href}>${icon(!e ? 'other' : e.is_dir ? 'folder' : 'file')}${item.name}</a></th>
            <td class="number">${e?.denied ? 'no access' : item.text}</td>
            <td class="wide-only">${e?.is_dir && !e.denied && contents(e)}</td>
            ${shareCell(item.value, top, item.name)}
          </tr>`)}
      </tbody>
    </table>`
}

const owners = ({ top, users }) => html`
  <section>
    <h2>Who owns it</h2>
    <table class="list ranks">
      <thead><tr><th>Owner</th><th class="number">${state.measure.name}</th><th class="wide-only">Contents</th><th>Share</th></tr></thead>
      <tbody>
        ${users.slice(0, entriesShown).map((u) => html`
          <tr>
            <th scope="row"><span>${icon('user')}${u.uid ? `user ${u.uid}` : 'root'}</span></th>
            <td class="number">${state.measure.write(state.measure.of(u))}</td>
            <td class="wide-only">${plural(u.files, 'file')}</td>
            ${shareCell(state.measure.of(u), top, `user ${u.uid}`)}
          </tr>`)}
      </tbody>
    </table>
  </section>`
