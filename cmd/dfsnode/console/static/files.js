// The file browser. It uses the interface for files that all programs have: /v1/openapi.yaml.
import { Component, createRef } from './lib/preact.js'
import { ask, askJSON, exists, hasToken, within } from './api.js'
import { deleter, findDeleted, restore, stillDeleted, trashOf } from './deleted.js'
import { say } from './dialog.js'
import { asParameter, crumbs, decoded, lastName, link, linked, parent, past, pathOf, trash, url } from './paths.js'
import { folderPolicy } from './policies.js'
import { describe } from './preview.js'
import { folderQuota, limits, quotaLines } from './quotas.js'
import { openSnapshots, snapshotList } from './snapshots.js'
import { contents } from './space.js'
import { forgetUploaded, upload, uploads } from './uploads.js'
import { ago, bytes, count, draw, empty, html, icon, moment, notice, plural } from './ui.js'

const pageSize = 1000

// dir is the directory shown; see paths.js. usage is its size, with the sizes of its folders by name, once the node
// has counted them. deleted is the search for what was deleted from it, or null if the user has not asked for that.
const fresh = { entries: null, usage: null, deleted: null, cursor: '', writable: false, failure: '', chosen: null, making: false, message: '' }
const state = { ...fresh, dir: '', sorted: 'name', readOnly: false, operator: false, counting: null }

export function openFiles(account) {
  Object.assign(state, fresh, { dir: linked() })
  forgetUploaded()
  list()
  openSnapshots()
  if (account.Operator) limits.read()
}

// closeFiles stops the count, which takes seconds in a large tree.
export const closeFiles = () => state.counting?.abort()

// The nodes count no space in the trash.
const inTrash = () => past(state.dir).snapshot === trash

// measure asks for the sizes of the folders. The list does not wait for them, and works without them.
async function measure() {
  closeFiles()
  const { signal } = (state.counting = new AbortController())
  try {
    const { top } = await askJSON(`${url(state.dir)}?usage&depth=1`, { signal })
    const exactlyNamed = (top.entries ?? []).filter((e) => !e.name.includes('\ufffd')) // other names may be ambiguous
    state.usage = { ...top, folders: new Map(exactlyNamed.map((e) => [e.name, e])) }
  } catch (error) {
    if (!signal.aborted) state.usage = { folders: new Map(), failure: error.message }
  }
  draw()
}

// list reads the directory, or with a cursor its next page.
async function list(cursor = '') {
  const { dir } = state
  try {
    const page = await askJSON(`${url(dir)}?list&limit=${pageSize}&cursor=${cursor}`)
    if (dir !== state.dir) return // the user has gone on
    const before = cursor ? state.entries : []
    if (!cursor && !inTrash()) measure()
    Object.assign(state, { entries: [...before, ...page.entries], cursor: page.cursor ?? '', writable: page.writable, failure: '' })
  } catch (error) {
    if (dir === state.dir) state.failure = error.status === 404 ? 'There is no such folder.' : error.message
  }
  draw()
}

const order = new Intl.Collator(undefined, { numeric: true })

const byKindAndName = (a, b) => (b.type === 'directory') - (a.type === 'directory') || order.compare(a.name, b.name)

const sizeOf = (e, usage) => (e.type === 'directory' ? usage?.folders.get(e.name)?.bytes : e.type === 'file' ? e.size : undefined)

const sorters = {
  name: () => byKindAndName,
  size: (usage) => (a, b) => (sizeOf(b, usage) ?? 0) - (sizeOf(a, usage) ?? 0) || byKindAndName(a, b),
  time: () => (a, b) => Date.parse(b.mtime) - Date.parse(a.mtime),
}

export function files(cluster, account) {
  const { snapshot } = past(state.dir)
  Object.assign(state, { readOnly: account.ReadOnly, operator: account.Operator && !snapshot })
  const drop = (event) => {
    event.preventDefault()
    if (state.writable) upload(event.dataTransfer.files, url(state.dir), list)
  }
  return html`
    <section class="files" onDragOver=${(event) => event.preventDefault()} onDrop=${drop}>
      <div class="toolbar">${crumbs(state.dir, 'files')} ${moments()}</div>
      ${tools()}
      ${snapshot && html`
        <div class="notice past">${icon('past')}
          <div><b>${inTrash() ? 'You see a folder that was deleted' : `You see the files as they were in the snapshot ${decoded(snapshot)}`}</b><p>${state.readOnly ? 'Nothing can be changed here.' : 'Nothing can be changed here, but you can bring files and folders back.'}</p></div>
        </div>`}
      ${state.failure && notice('bad', state.failure)}
      ${state.operator && quotaLines(state.dir)}
      <p role="status">${state.message}</p>
      ${uploads()} ${state.making && newFolder()} ${deleted()} ${table()}
    </section>
    ${state.chosen && html`<${Details} key=${state.chosen.href} entry=${state.chosen} />`}`
}

// moments lets the user look at this folder as it was in a snapshot.
function moments() {
  const { snapshot, present } = past(state.dir)
  const snapshots = snapshotList()
  if ((!snapshots.length && !snapshot) || inTrash()) return null
  const go = (event) => (location.hash = link(event.target.value ? `/.snapshots/${event.target.value}${present}` : present))
  return html`
    <label class="moments">${icon('past')}<span class="hidden">Show the files as they were</span>
      <select value=${snapshot ?? ''} onChange=${go}>
        <option value="">As of now</option>
        ${snapshots.map((s) => html`<option value=${encodeURIComponent(s.Name)}>${s.Time ? `${ago(s.Time / 1e6)}: ${s.Name}` : s.Name}</option>`)}
      </select>
    </label>`
}

function tools() {
  if (!state.entries || inTrash()) return null
  const choose = (event) => {
    upload(event.target.files, url(state.dir), list)
    event.target.value = ''
  }
  return html`
    <div class="tools">
      ${state.writable && html`
        <label class="button primary">${icon('upload')}Upload<input type="file" multiple class="hidden" onChange=${choose} /></label>
        <button onClick=${() => { state.making = true; draw() }}>${icon('newFolder')}New folder</button>`}
      ${!past(state.dir).snapshot && !state.readOnly && html`<button aria-pressed=${state.deleted !== null} onClick=${() => showDeleted(!state.deleted)}>${icon('trash')}Deleted files</button>`}
      <a class="button" href=${link(state.dir, 'space')}>${icon('space')}What uses the space</a>
      ${state.operator && html`
        <button onClick=${() => folderQuota(state.dir, state.usage?.dirs && state.usage)}>${icon('quota')}Quota</button>
        <button onClick=${() => folderPolicy(state.dir)}>${icon('policy')}Policy</button>`}
    </div>`
}

// showDeleted ends the search for deleted files, and with show begins a new one.
function showDeleted(show) {
  state.deleted?.stop()
  state.deleted = show ? findDeleted(state.dir, state.cursor ? null : state.entries) : null
  draw()
}

function deleted() {
  if (!state.deleted) return null
  const { running, failure, partial } = state.deleted
  const list = stillDeleted(state.deleted, state.entries)
  return html`
    <section class="deleted" aria-label="Deleted files">
      ${failure && notice('bad', failure)}
      ${list.length > 0 && rows(list, { title: 'Deleted from this folder' })}
      ${running ? html`<p class="muted">Looking into the trash and the snapshots…</p>` : !list.length && !failure && html`<p>No deleted files were found for this folder. Open the folder in which the file was.</p>`}
      ${partial && html`<p class="muted">This is only the trash. To search the snapshots, too, first show all entries of this large folder.</p>`}
    </section>`
}

function newFolder() {
  const make = async (event) => {
    event.preventDefault()
    const name = new FormData(event.target).get('name')
    await change(() => ask(`${url(state.dir)}/${encodeURIComponent(name)}?mkdir`, { method: 'POST' }))
  }
  const stop = () => {
    state.making = false
    draw()
  }
  return html`
    <form class="row" onSubmit=${make} onKeyDown=${(event) => event.key === 'Escape' && stop()}>
      <label for="folder">Name of the new folder</label>
      <input id="folder" name="name" required maxlength="255" autocomplete="off" ref=${focus} />
      <button class="primary">Create</button><button type="button" onClick=${stop}>Cancel</button>
    </form>`
}

// focus is a ref for the element that gets the focus when it appears. (A function that each drawing makes
// again would take the focus each time.)
const focus = (element) => {
  element?.focus()
}

// change runs a change of the directory and shows the result. It reports whether the change worked.
async function change(run) {
  let failure = ''
  try {
    await run()
    state.making = false
  } catch (error) {
    failure = error.message
  }
  Object.assign(state, { chosen: null, message: '' })
  if (state.operator) limits.read()
  await list()
  state.failure ||= failure
  draw()
  return !failure
}

const kinds = { directory: 'folder', file: 'file' }

function table() {
  if (!state.entries) return state.failure ? null : html`<p class="muted">Loading…</p>`
  if (!state.entries.length) return empty('folder', `This folder is empty.${state.writable ? ' Drop files here to upload them.' : ''}`)
  const { usage } = state
  const total = inTrash() ? '' : !usage ? '. Counting the sizes of the folders…' : usage.failure ? `. The sizes of the folders are unknown: ${usage.failure}` : `. In all, ${bytes(usage.bytes)}: ${contents(usage)}.`
  return html`
    ${rows(state.entries, { title: 'Name', sorted: state.sorted, usage })}
    ${state.cursor
      ? html`<p><button onClick=${() => list(state.cursor)}>Show more</button> <span class="muted">The folder has more than ${count(state.entries.length)} entries.</span></p>`
      : html`<p class="muted">${plural(state.entries.length, 'entry').replace('entrys', 'entries')}${total}</p>`}`
}

// mayBringBack reports whether an entry is in a snapshot, and the user may perhaps put it back.
const mayBringBack = (e) => past(pathOf(e)).snapshot && !state.readOnly && (state.writable || past(state.dir).snapshot)

const rows = (entries, options) => html`<${Rows} entries=${entries} ...${options} writable=${state.writable} readOnly=${state.readOnly} minute=${Math.floor(Date.now() / 60_000)} />`

// Rows is a table of entries. It takes long to draw a thousand, so that happens only when they change, and
// every minute because of their age. With sorted, the user can choose the order. Without it, the entries are deleted ones.
class Rows extends Component {
  shouldComponentUpdate(next) {
    return Object.keys(next).some((name) => next[name] !== this.props[name])
  }

  render({ entries, title, sorted, usage }) {
    const choose = (entry) => () => {
      state.chosen = entry
      draw()
    }
    const column = (by, text, look = '') => html`
      <th class=${look} aria-sort=${sorted === by ? (by === 'name' ? 'ascending' : 'descending') : null}>${sorted
        ? html`<button class="link" onClick=${() => { state.sorted = by; draw() }}>${text}</button>` : text}</th>`
    const size = (e) => (usage?.folders.get(e.name)?.denied ? 'no access' : sizeOf(e, usage) === undefined ? '' : bytes(sizeOf(e, usage)))
    const when = (e) => (sorted ? html`<td class="wide-only" title=${moment(e.mtime)}>${ago(Date.parse(e.mtime))}</td>`
      : html`<td class="wide-only">${past(pathOf(e)).snapshot === trash ? html`${ago(Date.parse(e.ctime))}<small>${deleter(e)}</small>` : `after ${decoded(past(pathOf(e)).snapshot)}`}</td>`)
    return html`
      <table class="list">
        <thead><tr>${column('name', title)}${column('size', 'Size', 'number')}${column('time', sorted ? 'Changed' : 'When', 'wide-only')}<th><span class="hidden">Details</span></th></tr></thead>
        <tbody>
          ${(sorted ? entries.toSorted(sorters[sorted](usage)) : entries).map((e) => html`
            <tr key=${e.href}>
              <th scope="row">${e.type === 'directory'
                ? html`<a href=${link(pathOf(e))}>${icon('folder')}${e.name}</a>`
                : html`<button class="link" onClick=${choose(e)}>${icon(kinds[e.type] ?? 'other')}${e.name}</button>`}</th>
              <td class="number">${size(e)}</td>
              ${when(e)}
              <td>${mayBringBack(e)
                ? html`<button aria-label=${`Bring back ${e.name}`} onClick=${() => bringBack(e)}>Bring back</button>`
                : html`<button class="more" aria-label=${`Details of ${e.name}`} onClick=${choose(e)}>⋯</button>`}</td>
            </tr>`)}
        </tbody>
      </table>`
  }
}

// Details is the dialog with all about one entry, and what can be done with it.
class Details extends Component {
  state = { mode: '', about: null }
  dialog = createRef()

  componentDidMount() {
    this.dialog.current.showModal()
    this.ended = new AbortController()
    describe(this.props.entry, this.ended.signal, (about) => this.setState({ about: { ...this.state.about, ...about } }))
  }

  componentWillUnmount() {
    this.ended.abort()
  }

  render({ entry: e }, { mode, about }) {
    const { snapshot } = past(pathOf(e))
    const size = e.type === 'directory' && state.usage?.folders.get(e.name)
    const close = () => {
      state.chosen = null
      draw()
    }
    return html`
      <dialog ref=${this.dialog} onClose=${close} aria-labelledby="entry"
        onClick=${(event) => event.target === this.dialog.current && this.dialog.current.close()}>
        <article>
          <header><h2 id="entry">${e.name}</h2><button class="more" aria-label="Close" onClick=${() => this.dialog.current.close()}>${icon('close')}</button></header>
          ${about?.image && html`<img class="preview" src=${about.image} alt=${`Preview of ${e.name}`} />`}
          ${about?.text !== undefined && html`<pre class="preview" tabindex="0" aria-label="Beginning of the file">${about.text}</pre>`}
          <dl>
            ${e.type === 'file' && html`<div><dt>Size</dt><dd>${bytes(e.size)}${e.size >= 1000 && html` <span class="muted">(${count(e.size)} bytes)</span>`}</dd></div>`}
            ${size && !size.denied && html`<div><dt>Size</dt><dd>${bytes(size.bytes)} <span class="muted">(${contents(size)})</span></dd></div>`}
            <div><dt>Changed</dt><dd>${moment(e.mtime)}</dd></div>
            ${snapshot === trash ? html`<div><dt>Deleted</dt><dd>${moment(e.ctime)}</dd></div>` : snapshot && html`<div><dt>Snapshot</dt><dd>${decoded(snapshot)}</dd></div>`}
            <div><dt>Permissions</dt><dd><code>${e.mode}</code></dd></div>
            ${about?.places && html`<div><dt>Stored on</dt><dd>${about.places}</dd></div>`}
          </dl>
          ${mode === 'rename' ? this.renameForm(e) : mode === 'delete' ? this.deleteForm(e) : this.actions(e)}
        </article>
      </dialog>`
  }

  actions(e) {
    const to = (mode) => () => this.setState({ mode })
    const inPast = Boolean(past(pathOf(e)).snapshot)
    const setting = (open) => () => {
      state.chosen = null
      open(pathOf(e), state.usage?.folders.get(e.name))
    }
    const look = mayBringBack(e) ? '' : 'primary'
    return html`
      <footer>
        ${mayBringBack(e) && html`<button class="primary" onClick=${() => bringBack(e)}>${icon('past')}Bring back</button>`}
        ${e.type === 'file' && (hasToken()
          ? html`<button class=${look} onClick=${() => save(e)}>${icon('download')}Download</button>`
          : html`<a class=${`button ${look}`} href=${e.href} download=${e.name}>${icon('download')}Download</a>`)}
        ${state.operator && !inPast && e.type === 'directory' && html`
          <button onClick=${setting(folderQuota)}>${icon('quota')}Quota</button><button onClick=${setting(folderPolicy)}>${icon('policy')}Policy</button>`}
        ${state.writable && !inPast && html`<button onClick=${to('rename')}>Rename</button><button class="danger" onClick=${to('delete')}>Delete</button>`}
      </footer>`
  }

  renameForm(e) {
    const rename = async (event) => {
      event.preventDefault()
      const name = new FormData(event.target).get('name')
      const to = `${state.dir}/${encodeURIComponent(name)}`
      await change(async () => {
        if (name === e.name) return
        if (name.includes('/')) throw new Error('A name cannot contain “/”.')
        try {
          await ask(`${e.href}?rename=${asParameter(to)}`, { method: 'POST', headers: { Overwrite: 'F' } })
        } catch (error) {
          throw error.code === 'precondition_failed' ? new Error(`There is a file with the name “${name}” already.`) : error
        }
      })
    }
    return html`
      <form class="row" onSubmit=${rename}>
        <label for="name">New name</label><input id="name" name="name" required maxlength="255" autocomplete="off" defaultValue=${e.name} ref=${focus} />
        <button class="primary">Rename</button><button type="button" onClick=${() => this.setState({ mode: '' })}>Cancel</button>
      </form>`
  }

  deleteForm(e) {
    const what = e.type === 'directory' ? 'this folder and everything in it' : 'this file'
    return html`
      <form class="row" onSubmit=${(event) => { event.preventDefault(); remove(e) }}>
        <p>Delete ${what}? You can bring it back only while the trash or a snapshot has it.</p>
        <button class="danger">Delete</button><button type="button" ref=${focus} onClick=${() => this.setState({ mode: '' })}>Keep</button>
      </form>`
  }
}

// remove deletes an entry, and offers to undo that if the trash has kept it.
async function remove(e) {
  const kept = { ...e, href: `${trashOf(state.dir)}/${lastName(e.href)}` }
  if (!(await change(() => removeAll(e)))) return
  if (state.deleted) showDeleted(true)
  const undo = await exists(kept.href).catch(() => e.type === 'directory') // HEAD fails for a directory that exists
  say(`${e.name} is deleted.`, 'good', undo && ['Undo', () => bringBack(kept)])
}

// removeAll removes a directory in one step if the cluster can do that, and otherwise entry by entry.
async function removeAll(e) {
  if (e.type === 'directory') {
    try {
      return await ask(`${e.href}?recursive`, { method: 'DELETE' })
    } catch (error) {
      if (error.code !== 'not_supported' && error.code !== 'busy') throw error // busy: its check took too long
    }
  }
  await removeEach(e)
}

async function removeEach(e) {
  if (e.type === 'directory') await within(e.href, removeEach)
  state.message = `Deleting ${e.name}…`
  draw()
  await ask(e.href, { method: 'DELETE' })
}

// save downloads a file when links cannot, because they do not send the token.
async function save(e) {
  await change(async () => {
    // The URL has the origin of the console, so its type must be one that no browser shows.
    const content = URL.createObjectURL(new Blob([await (await ask(e.href)).blob()], { type: 'application/octet-stream' }))
    const a = document.createElement('a')
    Object.assign(a, { href: content, download: e.name })
    a.click()
    setTimeout(() => URL.revokeObjectURL(content), 60_000)
  })
}

// bringBack restores an entry of a snapshot or of the trash, and shows it in its folder.
async function bringBack(e, all = false) {
  let back
  const progress = (files) => {
    state.message = `Bringing back ${e.name}${files ? `: ${count(files)} files` : ''}…`
    draw()
  }
  const offerTheRest = (error) => {
    if (error.code !== 'inexact') throw error
    say(`${e.name} is not back: ${error.message}.`, 'bad', ['Bring back what the trash has', () => bringBack(e, true)])
  }
  progress(0)
  await change(async () => (back = await restore(e, all, progress).catch(offerTheRest)))
  if (!back) return
  const { to, earlier } = back
  if (parent(to) !== state.dir) location.hash = link(parent(to))
  const isBack = `${decoded(lastName(to))} is back.`
  if (!earlier) return say(isBack)
  say(`${isBack} The trash has ${count(earlier)} more that had been deleted from it before.`, undefined,
    ['Bring back a copy with these', () => bringBack(e, true)])
}
