// Requests to the node, with the token if one is needed.
import { draw, html, notice } from './ui.js'

const stored = 'dfs-token' // in sessionStorage: the browser forgets it with the tab

// The link of "dfs console" brings the secret. It must not stay in the address bar, or in the history.
function takeKey() {
  const key = /^#key=(\w+)$/.exec(location.hash)?.[1]
  if (!key) return false
  sessionStorage.setItem(stored, key)
  history.replaceState(null, '', '#/')
  return true
}
takeKey()
addEventListener('hashchange', () => takeKey() && location.reload())

export const hasToken = () => sessionStorage.getItem(stored) !== null

export const setToken = (token) => sessionStorage.setItem(stored, token)

export const forgetToken = () => sessionStorage.removeItem(stored)

export const headers = () => (hasToken() ? { Authorization: `Bearer ${sessionStorage.getItem(stored)}` } : {})

// Refusal is an answer with an error. code is stable, see openapi.yaml; message is for people.
export class Refusal extends Error {
  constructor(status, code, message) {
    super(message)
    Object.assign(this, { status, code })
  }
}

// refusal converts an answer with an error, whose body is text.
export function refusal(status, text) {
  let error = {}
  try {
    error = JSON.parse(text)
  } catch {
    // Not all errors are JSON.
  }
  if (status === 401) {
    const wrong = hasToken()
    forgetToken()
    dispatchEvent(new CustomEvent('login', { detail: wrong ? 'The node does not accept this token.' : '' }))
  }
  const message = error.message ?? (text.trim() || `The node answered with status ${status}.`)
  return new Refusal(status, error.code ?? '', status === 403 ? `You may not do this: ${message}` : message)
}

// ask sends a request, and throws a Refusal if it fails.
export async function ask(url, options = {}) {
  let answer
  try {
    answer = await fetch(url, { ...options, headers: { ...headers(), ...options.headers } })
  } catch (error) {
    if (options.signal?.aborted) throw error
    throw new Refusal(0, 'silent', 'The node does not answer.')
  }
  if (!answer.ok) throw refusal(answer.status, options.method === 'HEAD' ? '' : await answer.text())
  return answer
}

export const askJSON = async (url, options) => (await ask(url, options)).json()

// exists reports whether there is a file.
export async function exists(url) {
  try {
    await ask(url, { method: 'HEAD' })
    return true
  } catch (error) {
    if (error.status === 404) return false
    if (error.status === 409) throw new Error('There is a folder of this name.')
    throw error
  }
}

// remote returns a copy of data on the node. read brings its value up to date; refresh does so unless a request is under
// way. status shows why there is no value, or why it is old.
export function remote(url) {
  let asked = 0
  let answered = 0
  let failure = ''
  const copy = {
    value: null,
    async read() {
      const turn = ++asked
      const [value, error] = await askJSON(url).then((v) => [v], (e) => [copy.value, e.message])
      if (turn < answered) return // the reply to a later request knows more
      answered = turn
      copy.value = value
      failure = error
      draw()
    },
    refresh: () => asked === answered && copy.read(),
    status: () => (failure ? notice('bad', `This list is ${copy.value ? 'out of date' : 'not available'}`, failure) : !copy.value && html`<p class="muted">Loading…</p>`),
  }
  return copy
}

// within calls visit for each entry of a directory. The directory may lose these entries meanwhile.
export async function within(href, visit) {
  for (let cursor = ''; ; ) {
    const page = await askJSON(`${href}?list&cursor=${cursor}`)
    for (const e of page.entries) await visit(e)
    if (!(cursor = page.cursor)) return
  }
}
