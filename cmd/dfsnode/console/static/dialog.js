// Forms in a dialog, and the messages that report what a form has done.
import { Component, createRef } from './lib/preact.js'
import { askJSON } from './api.js'
import { draw, html, icon, notice } from './ui.js'

let shown = null // the dialog
let messages = []
let made = 0 // dialogs so far

// post asks the node for a change that only operators may make, and returns the outcome.
export const post = (change, request) =>
  askJSON(`/console/${change}`, { method: 'POST', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify(request) })

// say reports a result. Good news go away by themselves. action is a button, as [label, function].
export function say(text, kind = 'good', action = null) {
  const message = { text, kind, action }
  messages = [...messages.filter((m) => m.kind !== 'good' || kind !== 'good').slice(-3), message]
  if (kind === 'good') setTimeout(() => dismiss(message), action ? 15_000 : 6000)
  draw()
}

function dismiss(message) {
  messages = messages.filter((m) => m !== message)
  draw()
}

// openForm shows a dialog. form has:
//   title, body   what the dialog shows; the body has the fields
//   actions       the buttons, each {label, run, done, danger}; Enter presses the first one
//   after         called after a change, to read again what the page shows
// run gets the values of the fields, and whether the user has confirmed a risk. It returns an outcome, as post does.
// done is the message for a success, or a function that makes it of the outcome.
export function openForm(form) {
  shown = html`<${Form} key=${++made} ...${form} />`
  draw()
}

export function closeForm() {
  shown = null
  draw()
}

// overlays returns the dialog and the messages, which lie above every page.
export const overlays = () => html`
  ${shown}
  <div class="messages" role="status">
    ${messages.map((m) => html`
      <div class="notice ${m.kind}">${icon(m.kind === 'good' ? 'ok' : 'problem')}<p>${m.text}</p>
        ${m.action && html`<button onClick=${() => { dismiss(m); m.action[1]() }}>${m.action[0]}</button>`}
        <button class="more" aria-label="Dismiss" onClick=${() => dismiss(m)}>${icon('close')}</button>
      </div>`)}
  </div>`

// field is an input with a label, and with a hint below it.
export const field = (label, name, attributes = {}, hint = '') => html`
  <label class="field"><span>${label}</span>
    <input name=${name} autocomplete="off" autocapitalize="off" spellcheck=${false} ...${attributes} />${hint && html`<small>${hint}</small>`}</label>`

// choice is a field with options, each [value, text].
export const choice = (label, name, options, chosen = '', hint = '') => html`
  <label class="field"><span>${label}</span>
    <select name=${name}>${options.map(([value, text]) => html`<option value=${value} defaultSelected=${value === chosen}>${text}</option>`)}</select>
    ${hint && html`<small>${hint}</small>`}</label>`

class Form extends Component {
  // risk is the action that waits for a confirmation, with the node's words for it.
  state = { busy: false, failure: '', risk: null, secret: '', copied: false }
  dialog = createRef()
  form = createRef()

  componentDidMount() {
    this.dialog.current.showModal()
    // Without a field, the focus goes to Cancel: a key that is still down must not remove anything.
    const first = this.form.current.querySelector('input:not([type=radio]), select, .cancel')
    first.focus()
    first.select?.()
  }

  async run(action, confirmed = false) {
    if (this.state.busy) return
    const values = Object.fromEntries([...new FormData(this.form.current)].map(([name, value]) => [name, value.trim()]))
    this.setState({ busy: true, failure: '', risk: null })
    try {
      const outcome = await action.run(values, confirmed)
      if (outcome.Confirm) return this.setState({ busy: false, risk: { action, text: outcome.Confirm } })
      await this.props.after?.()
      if (outcome.Command) return this.setState({ busy: false, secret: outcome.Command, advice: outcome.Advice })
      if (outcome.Secret) return this.setState({ busy: false, secret: outcome.Secret, warnings: outcome.Warnings })
      if (this.dialog.current) closeForm() // otherwise the user has gone on
      say(typeof action.done === 'function' ? action.done(outcome) : action.done)
      for (const warning of outcome.Warnings ?? []) say(sentence(warning), 'warn')
    } catch (error) {
      if (!this.dialog.current) say(sentence(error.message), 'bad')
      this.setState({ busy: false, failure: sentence(error.message) })
    }
  }

  render({ title, body, actions }, { busy, failure, risk, secret }) {
    const submit = (event) => {
      event.preventDefault()
      if (!secret) this.run(actions[0])
    }
    return html`
      <dialog ref=${this.dialog} onClose=${closeForm} onCancel=${(event) => busy && event.preventDefault()} aria-labelledby="form-title">
        <form ref=${this.form} onSubmit=${submit} onInput=${() => risk && this.setState({ risk: null })}>
          <h2 id="form-title">${title}</h2>
          ${secret ? this.secretView() : html`
            <fieldset>${body}</fieldset>
            ${failure && notice('bad', failure)}
            ${risk && notice('warn', 'Files will have less redundancy', `${risk.text}.`)}
            <footer>
              ${risk
                ? html`<button type="button" key="risk" class="danger" onClick=${() => this.run(risk.action, true)}>Change it anyway</button>`
                : actions.map((a, i) => html`
                  <button type=${i ? 'button' : 'submit'} class=${a.danger ? 'danger' : i ? '' : 'primary'} disabled=${busy} onClick=${i ? () => this.run(a) : null}>${a.label}</button>`)}
              <button type="button" class="cancel" disabled=${busy} onClick=${closeForm}>Cancel</button>
            </footer>`}
        </form>
      </dialog>`
  }

  secretView() {
    const { secret, copied, warnings, advice } = this.state
    const copy = () => navigator.clipboard.writeText(secret).then(() => this.setState({ copied: true }), () => {})
    return html`
      ${advice ? html`<p>${advice}</p>` : notice('warn', 'Copy the secret now. It cannot be shown again.')}
      ${warnings?.map((warning) => notice('warn', sentence(warning)))}
      <code class="secret">${secret}</code>
      ${!advice && html`<p class="muted">It is the login for this console, the bearer token for REST, the password for WebDAV, and the secret key for S3.</p>`}
      <footer>
        ${navigator.clipboard && html`<button type="button" class="primary" onClick=${copy}>${copied ? 'Copied' : 'Copy'}</button>`}
        <button type="button" onClick=${closeForm}>Done</button>
      </footer>`
  }
}

const sentence = (text) => text.charAt(0).toUpperCase() + text.slice(1)
