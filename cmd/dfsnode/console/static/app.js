// The frame around all pages: navigation, the state of the cluster in the header, and the log-in.
import { render } from './lib/preact.js'
import { accountList, accounts } from './accounts.js'
import { askJSON, forgetToken, hasToken, setToken } from './api.js'
import { closeForm, overlays } from './dialog.js'
import { eventList, events } from './events.js'
import { closeFiles, files, openFiles } from './files.js'
import { nodes } from './nodes.js'
import { observe, overview, problems } from './overview.js'
import { policies } from './policies.js'
import { limits, quotas, recount } from './quotas.js'
import { openSnapshots, snapshots } from './snapshots.js'
import { closeSpace, openSpace, space } from './space.js'
import { draw, empty, html, icon, plural } from './ui.js'

const interval = 2000 // between two requests for the state of the cluster, milliseconds

// A page needs a right of the account. It may have functions that are called when the user opens and leaves it, and
// with each refresh.
const allPages = [
  { name: 'Overview', path: '#/', view: overview, needs: 'Cluster' },
  { name: 'Files', path: '#/files/', view: files, open: openFiles, close: closeFiles, refresh: recount, needs: 'Files' },
  { name: 'Space', path: '#/space/', view: space, open: openSpace, close: closeSpace, refresh: recount, needs: 'Files' },
  { name: 'Snapshots', path: '#/snapshots', view: snapshots, open: openSnapshots, needs: 'Cluster' },
  { name: 'Quotas', path: '#/quotas', view: quotas, open: limits.read, refresh: limits.refresh, needs: 'Operator' },
  { name: 'Policies', path: '#/policies', view: policies, open: limits.read, refresh: limits.refresh, needs: 'Operator' },
  { name: 'Accounts', path: '#/accounts', view: accounts, open: accountList.read, refresh: accountList.refresh, needs: 'Operator' },
  { name: 'Nodes', path: '#/nodes', view: nodes, needs: 'Cluster' },
  { name: 'Events', path: '#/events', view: events, open: eventList.read, refresh: eventList.refresh, needs: 'Operator' },
]

// What a user reads who follows a link to a page that needs a right that the user lacks.
const refusals = {
  Cluster: 'This page is about the whole cluster, and you may see only one folder.',
  Files: 'Your certificate is for managing the cluster. To see files, also log in with an account.',
  Operator: 'This page is for operators. With TLS, run "dfs console" on an operator\'s machine, and open its link. Without TLS, open the console without an account, as root or as the user who runs the node.',
}

// state is all that the frame knows. account is the answer to /console/account.json, and cluster the last
// one to /console/overview.json.
const state = { account: null, cluster: null, failure: '', login: null }

const pages = () => allPages.filter((p) => state.account?.[p.needs])

function pageNow() {
  const page = allPages.findLast((p) => location.hash.startsWith(p.path))
  if (!state.account || !page || page === allPages[0]) return pages()[0]
  return pages().includes(page) ? page : { name: page.name, view: () => html`<section>${empty('lock', refusals[page.needs])}</section>` }
}

function show() {
  const page = pageNow()
  document.title = page ? `${page.name} – dfs` : 'dfs'
  render(state.login === null ? frame(page) : login(), document.body)
}

function frame(page) {
  return html`
    <header>
      <a class="logo" href="#/"><img src="/console/icon.svg" alt="" width="28" height="28" />dfs</a>
      <nav aria-label="Pages">
        ${pages().map((p) => html`<a href=${p.path} aria-current=${p === page ? 'page' : null}>${p.name}</a>`)}
      </nav>
      ${account()}
      ${health()}
    </header>
    <main>
      ${state.failure && html`<div class="notice bad" role="alert">${icon('problem')}<div><b>${state.failure}</b><p>${state.cluster ? 'You see the last known state. ' : ''}Every node has this console, so open that of another one. This page tries again every two seconds.</p></div></div>`}
      ${page?.view(state.cluster, state.account)}
    </main>
    ${overlays()}`
}

// account says who is logged in, and what he may do.
function account() {
  if (!state.account) return null
  const { Name, Directory, ReadOnly, Files, Operator } = state.account
  const rights = [Operator && 'operator', Directory && `only ${Directory}`, ReadOnly && 'read-only', !Files && 'no files'].filter(Boolean)
  return html`<span class="account"><b>${Name}</b>${rights.length > 0 && ` (${rights.join(', ')})`}
    ${hasToken() && html`<button class="link" onClick=${logout}>Log out</button>`}
    ${!Files && html`<button class="link" onClick=${() => dispatchEvent(new CustomEvent('login', { detail: '' }))}>Log in</button>`}</span>`
}

function logout() {
  forgetToken()
  location.reload()
}

// health is the short form of the overview's first lines.
function health() {
  if (!state.account?.Cluster && !state.failure) return null
  if (!state.cluster || state.failure) return html`<a class="health unknown" href="#/">${state.failure ? 'No answer' : 'Connecting'}</a>`
  const found = problems(state.cluster).length
  return html`<a aria-live="polite" class="health ${found ? 'warn' : 'good'}" href="#/">${found ? plural(found, 'problem') : 'All well'}</a>`
}

function login() {
  const submit = (event) => {
    event.preventDefault()
    setToken(new FormData(event.target).get('token').trim())
    event.target.reset()
    state.login = null
    refresh()
  }
  return html`
    <main class="login">
      <form onSubmit=${submit}>
        <img src="/console/icon.svg" alt="" width="48" height="48" />
        <h1>Log in</h1>
        <label for="token">Secret of your account</label>
        <input id="token" name="token" type="password" autocomplete="current-password" required autofocus aria-describedby="token-help" />
        ${state.login && html`<p class="error" role="alert">${state.login}</p>`}
        <button class="primary">Log in</button>
        <p id="token-help" class="muted">This is the secret of your account. The person who runs this cluster makes accounts with <code>dfs account add</code>. If you use <code>dfs console</code>, open the link that it has printed.</p>
      </form>
    </main>`
}

async function refresh() {
  try {
    const known = state.account
    state.account = await askJSON('/console/account.json') // it may have been removed
    if (known) pageNow()?.refresh?.()
    else open()
    if (state.account.Cluster) {
      state.cluster = await askJSON('/console/overview.json')
      observe(state.cluster)
    }
    state.failure = ''
  } catch (error) {
    state.failure = error.message
  }
  draw()
}

// poll refreshes the state while somebody looks at the page.
async function poll() {
  if (!document.hidden && state.login === null) await refresh()
  setTimeout(poll, interval)
}

let opened = null // the page

function open() {
  opened?.close?.()
  opened = pageNow()
  opened?.open?.(state.account)
  draw()
}

addEventListener('draw', show)
addEventListener('login', (event) => {
  state.login ||= event.detail // the first answer of several says most
  state.account = null
  closeForm()
})
addEventListener('hashchange', () => {
  closeForm()
  open()
  scrollTo(0, 0)
})
document.addEventListener('visibilitychange', () => document.hidden || state.login !== null || refresh())
draw()
poll()
