// The file browser. It uses the interface for files that all programs have: /v1/openapi.yaml.
import { Component, createRef } from './lib/preact.js'
import { ask, askJSON, hasToken } from './api.js'
import { describe } from './preview.js'
import { openSnapshots, snapshotList } from './snapshots.js'
import { forgetUploaded, upload, uploads } from './uploads.js'
import { ago, bytes, count, draw, html, icon, moment, plural } from './ui.js'

const root = '/v1/fs'
const pageSize = 1000

// Paths are percent-encoded everywhere, as in the links that the node sends. So names that are not valid
// Unicode work, too. dir is the directory shown: empty, or with a slash at its beginning.
// deleted is the search for what only snapshots have of it, or null if the user has not asked for that.
const state = { dir: '', entries: null, deleted: null, cursor: '', writable: false, failure: '', chosen: null, making: false, message: '', readOnly: false }

const decoded = (path) => {
  try {
    return decodeURIComponent(path)
  } catch {
    return path
  }
}

const lastName = (path) => path.slice(path.lastIndexOf('/') + 1)

const pathOf = (entry) => entry.href.slice(root.length)

const link = (path) => `#/files${path || '/'}`

// past splits a path into the snapshot that it is in, and the path that it has in the present.
const past = (dir) => {
  const [, snapshot, present] = dir.match(/^\/\.snapshots\/([^/]+)(.*)$/) ?? []
  return { snapshot, present: present ?? dir }
}

export function openFiles() {
  const dir = location.hash.slice('#/files'.length).replace(/\/+$/, '')
  Object.assign(state, { dir, entries: null, deleted: null, cursor: '', writable: false, failure: '', chosen: null, making: false, message: '' })
  forgetUploaded()
  list()
  openSnapshots()
}

// list reads the directory, or with a cursor its next page.
async function list(cursor = '') {
  const { dir } = state
  try {
    const page = await askJSON(`${root}${dir}?list&limit=${pageSize}&cursor=${cursor}`)
    if (dir !== state.dir) return // the user has gone on
    const before = cursor ? state.entries : []
    const entries = [...before, ...page.entries].sort(byKindAndName)
    Object.assign(state, { entries, cursor: page.cursor ?? '', writable: page.writable, failure: '' })
  } catch (error) {
    if (dir === state.dir) state.failure = error.message
  }
  draw()
}

const order = new Intl.Collator(undefined, { numeric: true })

const byKindAndName = (a, b) => (b.type === 'directory') - (a.type === 'directory') || order.compare(a.name, b.name)

export function files(cluster, account) {
  state.readOnly = account.ReadOnly
  const { snapshot } = past(state.dir)
  const drop = (event) => {
    event.preventDefault()
    if (state.writable) upload(event.dataTransfer.files, `${root}${state.dir}`, list)
  }
  return html`
    <section class="files" onDragOver=${(event) => event.preventDefault()} onDrop=${drop}>
      <div class="toolbar">${crumbs()} ${moments()} ${tools()}</div>
      ${snapshot && html`
        <div class="notice past">${icon('past')}
          <div><b>You see the files as they were in the snapshot ${decoded(snapshot)}</b><p>${state.readOnly ? 'Nothing can be changed here.' : 'Nothing can be changed here, but you can bring files and folders back.'}</p></div>
        </div>`}
      ${state.failure && html`<div class="notice bad" role="alert">${icon('problem')}<div><b>${state.failure}</b></div></div>`}
      <p role="status">${state.message}</p>
      ${uploads()} ${state.making && newFolder()} ${deleted()} ${table()}
    </section>
    ${state.chosen && html`<${Details} key=${state.chosen.href} entry=${state.chosen} />`}`
}

function crumbs() {
  const { snapshot, present } = past(state.dir)
  const top = snapshot ? `/.snapshots/${snapshot}` : ''
  const names = present.split('/').slice(1)
  return html`
    <nav class="crumbs" aria-label="Folder">
      <h1><a href=${link(top)} aria-current=${names.length ? null : 'location'}>All files</a>
        ${names.map((name, i) => html`<span aria-hidden="true"> / </span><a href=${link(`${top}/${names.slice(0, i + 1).join('/')}`)}
          aria-current=${i === names.length - 1 ? 'location' : null}>${decoded(name)}</a>`)}</h1>
    </nav>`
}

// moments lets the user look at this folder as it was in a snapshot.
function moments() {
  const { snapshot, present } = past(state.dir)
  const snapshots = snapshotList()
  if (!snapshots.length && !snapshot) return null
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
  const lookForDeleted = !past(state.dir).snapshot && state.entries && !state.cursor && snapshotList().length > 0 &&
    html`<button aria-pressed=${state.deleted !== null} onClick=${state.deleted ? closeDeleted : findDeleted}>${icon('past')}Deleted files</button>`
  if (!state.writable) return lookForDeleted && html`<div class="tools">${lookForDeleted}</div>`
  const choose = (event) => {
    upload(event.target.files, `${root}${state.dir}`, list)
    event.target.value = ''
  }
  return html`
    <div class="tools">
      <label class="button primary">${icon('upload')}Upload<input type="file" multiple class="hidden" onChange=${choose} /></label>
      <button onClick=${() => { state.making = true; draw() }}>${icon('newFolder')}New folder</button>
      ${lookForDeleted}
    </div>`
}

// findDeleted collects what snapshots have of this directory and what is not in it now. Of each name it finds
// the newest copy.
async function findDeleted() {
  const search = { found: new Map(), running: true }
  const present = names(state.entries)
  const { dir } = state
  state.deleted = search
  draw()
  for (const s of snapshotList()) {
    if (state.deleted !== search || search.found.size >= pageSize) break
    try {
      await within(`${root}/.snapshots/${encodeURIComponent(s.Name)}${dir}`, (e) => {
        const name = lastName(e.href)
        if (!present.has(name) && !search.found.has(name)) search.found.set(name, e)
      })
    } catch (error) {
      // Otherwise this snapshot has no such directory for the user.
      if (![403, 404, 409].includes(error.status)) state.failure = error.message
    }
    draw()
  }
  search.running = false
  draw()
}

function closeDeleted() {
  state.deleted = null
  draw()
}

const names = (entries) => new Set(entries?.map((e) => lastName(e.href)))

function deleted() {
  if (!state.deleted) return null
  const { found, running } = state.deleted
  const present = names(state.entries)
  const list = [...found.values()].filter((e) => !present.has(lastName(e.href))).sort(byKindAndName)
  return html`
    <section class="deleted" aria-label="Deleted files">
      ${list.length > 0 && rows(list, 'Deleted from this folder')}
      ${running ? html`<p class="muted">Looking into the snapshots…</p>` : !found.size && html`<p>No snapshot has other files of this folder. Open the folder in which the file was.</p>`}
    </section>`
}

function newFolder() {
  const make = async (event) => {
    event.preventDefault()
    const name = new FormData(event.target).get('name')
    await change(() => ask(`${root}${state.dir}/${encodeURIComponent(name)}?mkdir`, { method: 'POST' }))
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
  await list()
  state.failure ||= failure
  draw()
  return !failure
}

const kinds = { directory: 'folder', file: 'file' }

function table() {
  if (!state.entries) return state.failure ? null : html`<p class="muted">Loading…</p>`
  if (!state.entries.length) return html`<p class="empty">${icon('folder')}This folder is empty.${state.writable && ' Drop files here to upload them.'}</p>`
  return html`
    ${rows(state.entries, 'Name')}
    ${state.cursor
      ? html`<p><button onClick=${() => list(state.cursor)}>Show more</button> <span class="muted">The folder has more than ${count(state.entries.length)} entries.</span></p>`
      : html`<p class="muted">${plural(state.entries.length, 'entry').replace('entrys', 'entries')}</p>`}`
}

// mayBringBack reports whether an entry is in a snapshot, and the user may perhaps put it back.
const mayBringBack = (e) => past(pathOf(e)).snapshot && !state.readOnly && (state.writable || past(state.dir).snapshot)

const rows = (entries, title) => html`<${Rows} entries=${entries} title=${title} writable=${state.writable} readOnly=${state.readOnly} minute=${Math.floor(Date.now() / 60_000)} />`

// Rows is a table of entries. It takes long to draw a thousand, so that happens only when they change, and
// every minute because of their age.
class Rows extends Component {
  shouldComponentUpdate(next) {
    return Object.keys(next).some((name) => next[name] !== this.props[name])
  }

  render({ entries, title }) {
    const choose = (entry) => () => {
      state.chosen = entry
      draw()
    }
    return html`
      <table class="list">
        <thead><tr><th>${title}</th><th class="number">Size</th><th>Changed</th><th><span class="hidden">Details</span></th></tr></thead>
        <tbody>
          ${entries.map((e) => html`
            <tr key=${e.href}>
              <th scope="row">${e.type === 'directory'
                ? html`<a href=${link(pathOf(e))}>${icon('folder')}${e.name}</a>`
                : html`<button class="link" onClick=${choose(e)}>${icon(kinds[e.type] ?? 'other')}${e.name}</button>`}</th>
              <td class="number">${e.type === 'file' && bytes(e.size)}</td>
              <td title=${moment(e.mtime)}>${ago(Date.parse(e.mtime))}</td>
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
            <div><dt>Changed</dt><dd>${moment(e.mtime)}</dd></div>
            ${snapshot && html`<div><dt>Snapshot</dt><dd>${decoded(snapshot)}</dd></div>`}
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
    const look = mayBringBack(e) ? '' : 'primary'
    return html`
      <footer>
        ${mayBringBack(e) && html`<button class="primary" onClick=${() => bringBack(e)}>${icon('past')}Bring back</button>`}
        ${e.type === 'file' && (hasToken()
          ? html`<button class=${look} onClick=${() => save(e)}>${icon('download')}Download</button>`
          : html`<a class=${`button ${look}`} href=${e.href} download=${e.name}>${icon('download')}Download</a>`)}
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
      <form class="row" onSubmit=${(event) => { event.preventDefault(); change(() => removeAll(e)) }}>
        <p>Delete ${what}? You can bring it back only if a snapshot has it.</p>
        <button class="danger">Delete</button><button type="button" ref=${focus} onClick=${() => this.setState({ mode: '' })}>Keep</button>
      </form>`
  }
}

// asParameter makes a percent-encoded path a value in a query.
const asParameter = (path) => path.replaceAll('&', '%26').replaceAll('+', '%2B').replaceAll(';', '%3B')

// within calls visit for each entry of a directory. The directory may lose these entries meanwhile.
async function within(href, visit) {
  for (let cursor = ''; ; ) {
    const page = await askJSON(`${href}?list&limit=${pageSize}&cursor=${cursor}`)
    for (const e of page.entries) await visit(e)
    if (!(cursor = page.cursor)) return
  }
}

async function removeAll(e) {
  if (e.type === 'directory') await within(e.href, removeAll)
  state.message = `Deleting ${e.name}…`
  draw()
  await ask(e.href, { method: 'DELETE' })
}

// save downloads a file when links cannot, because they do not send the token.
async function save(e) {
  await change(async () => {
    // The URL has the origin of the console, so its type must be one that no browser shows.
    const url = URL.createObjectURL(new Blob([await (await ask(e.href)).blob()], { type: 'application/octet-stream' }))
    const a = document.createElement('a')
    Object.assign(a, { href: url, download: e.name })
    a.click()
    setTimeout(() => URL.revokeObjectURL(url), 60_000)
  })
}

// bringBack copies an entry of a snapshot to its old place, and shows it there. If that place is taken, the
// copy gets another name.
async function bringBack(e) {
  const { snapshot, present } = past(pathOf(e))
  const dir = present.slice(0, present.lastIndexOf('/'))
  let to = present
  const done = await change(async () => {
    await makeAll(snapshot, dir)
    try {
      await copyAll(e, to)
    } catch (error) {
      if (error.code !== 'already_exists') throw error
      to = `${present}%20(${snapshot})`
      await copyAll(e, to)
    }
    location.hash = link(dir)
  })
  if (!done) return
  state.message = `${decoded(lastName(to))} is back.`
  draw()
}

// makeAll makes a directory and those above it as they were in a snapshot, if they are missing.
async function makeAll(snapshot, dir) {
  const names = dir.split('/').slice(1)
  for (let i = 1; i <= names.length; i++) {
    const path = `/${names.slice(0, i).join('/')}`
    try {
      await ask(`${root}/.snapshots/${snapshot}${path}?restore=${asParameter(path)}`, { method: 'POST' })
    } catch (error) {
      if (error.code !== 'already_exists') throw error
    }
  }
}

async function copyAll(e, to) {
  state.message = `Bringing back ${e.name}…`
  draw()
  await ask(`${e.href}?restore=${asParameter(to)}`, { method: 'POST' })
  if (e.type === 'directory') await within(e.href, (inner) => copyAll(inner, `${to}/${lastName(inner.href)}`))
}
