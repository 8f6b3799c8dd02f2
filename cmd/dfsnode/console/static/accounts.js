// The accounts with which people and programs use the files over HTTP.
import { remote } from './api.js'
import { choice, field, openForm, post } from './dialog.js'
import { decoded, encoded } from './paths.js'
import { empty, head, html, icon, moment, std } from './ui.js'

export const accountList = remote('/console/accounts.json')

export function accounts() {
  const list = accountList.value ?? []
  const add = html`<button class="primary" onClick=${addAccount}>${icon('plus')}Add an account</button>`
  return html`
    <section>
      ${head('Accounts', 'An account lets a person or a program use the files from any machine: in this console, and with WebDAV, S3 and REST. It cannot manage the cluster.', add)}
      ${accountList.status()}
      ${accountList.value && !list.length && empty('user', 'There are no accounts yet.')}
      ${list.length > 0 && html`
        <table class="cards">
          <thead><tr><th>Account</th><th>Acts as</th><th>Folder</th><th>May</th><th>Expires</th><th><span class="hidden">Actions</span></th></tr></thead>
          <tbody>
            ${list.map((a) => html`
              <tr key=${a.Name}>
                <th scope="row"><span>${icon('user')}${a.Name}</span></th>
                <td data-label="Acts as">${a.User}</td>
                <td data-label="Folder">${decoded(a.Directory) || 'all files'}</td>
                <td data-label="May">${a.ReadOnly ? 'read' : 'read and write'}</td>
                <td data-label="Expires">${a.Expires ? moment(std(a.Expires)) : 'never'}</td>
                <td class="actions">
                  <button aria-label=${`New secret for ${a.Name}`} onClick=${() => reset(a)}>New secret</button>
                  <button class="danger" aria-label=${`Remove ${a.Name}`} onClick=${() => remove(a)}>Remove</button>
                </td>
              </tr>`)}
          </tbody>
        </table>`}
    </section>`
}

const addAccount = () => openForm({
  title: 'Add an account',
  body: html`
    <div class="pair">
      ${field('Name', 'Name', { required: true }, 'Letters, digits, and . _ -')}
      ${field('Acts as the user', 'User', { placeholder: 'the user of that name' }, 'A name or number, or root')}
    </div>
    ${field('Folder', 'Directory', { placeholder: 'all files' }, 'The account sees only this folder, such as /users/alice')}
    <div class="pair">
      ${choice('May', 'may', [['write', 'read and write'], ['read', 'only read']], 'write')}
      ${field('Expires after so many days', 'Days', { type: 'number', min: 1, max: 36500, placeholder: 'never' })}
    </div>`,
  actions: [{
    label: 'Add',
    run: (v) => post('account/add', { Name: v.Name, User: v.User, Directory: encoded(v.Directory), ReadOnly: v.may === 'read', Days: Number(v.Days) }),
  }],
  after: accountList.read,
})

const reset = ({ Name }) => openForm({
  title: `New secret for ${Name}`,
  body: html`<p>The old secret stops working within a second. A certificate for this account continues to work.</p>`,
  actions: [{ label: 'Make a new secret', run: () => post('account/reset', { Name }) }],
})

const remove = ({ Name }) => openForm({
  title: `Remove the account ${Name}?`,
  body: html`<p>It stops working within a second. Its files stay.</p>`,
  actions: [{ label: 'Remove', danger: true, run: () => post('account/remove', { Name }), done: `The account ${Name} is removed.` }],
  after: accountList.read,
})
