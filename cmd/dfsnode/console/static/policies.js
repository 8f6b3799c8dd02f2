// Storage policies of folders: their page and their form.
import { choice, field, openForm, post } from './dialog.js'
import { canonical, decoded, encoded, link } from './paths.js'
import { limits } from './quotas.js'
import { empty, head, html, icon } from './ui.js'

const nanosPerDay = 86400e9

// disks describes the classes of a policy.
function disks({ Class, OldAfter, OldClass }) {
  const old = `${OldClass ?? 'old'} ${OldAfter ? `after ${Number((OldAfter / nanosPerDay).toPrecision(4))} days` : 'when old'}`
  return [Class, (OldAfter || OldClass) && old].filter(Boolean).join(', ')
}

export function policies(cluster, account) {
  const list = limits.value?.Policies ?? []
  const add = html`<button class="primary" onClick=${() => editPolicy(null)}>${icon('plus')}Add a policy</button>`
  const setting = (label, value) => html`<td data-label=${label} class=${value ? '' : 'muted'}>${value || 'inherited'}</td>`
  return html`
    <section>
      ${head('Policies', 'A policy says how the files below a folder are stored. What it does not set comes from the folder above, and in the end from the cluster.', add)}
      ${limits.status()}
      ${limits.value && !list.length && empty('policy', `No folder has a policy.${cluster ? ` All files are stored with ${cluster.Status.Replicas} copies.` : ''}`)}
      ${list.length > 0 && html`
        <table class="cards">
          <thead><tr><th>Folder</th><th>Copies</th><th>Erasure code</th><th>Zones</th><th>Compression</th><th>Disks</th><th><span class="hidden">Actions</span></th></tr></thead>
          <tbody>
            ${list.map((p) => html`
              <tr key=${p.Name}>
                <th scope="row">${p.Directory && account.Files ? html`<a href=${link(p.Directory)}>${icon('folder')}${p.Name}</a>` : html`<span>${icon('folder')}${p.Name}</span>`}
                  ${p.Pending && html`<small>Being applied to older files…</small>`}</th>
                ${setting('Copies', p.Policy.Replicas)}${setting('Code', p.Policy.Code)}${setting('Zones', p.Policy.Placement)}${setting('Compression', p.Policy.Compress)}${setting('Disks', disks(p.Policy))}
                <td class="actions">${p.Directory && html`<button aria-label=${`Change the policy of ${p.Name}`} onClick=${() => editPolicy(p.Directory, p.Policy)}>Change</button>`}</td>
              </tr>`)}
          </tbody>
        </table>`}
    </section>`
}

// folderPolicy opens the form for the policy of a directory.
export async function folderPolicy(dir) {
  await limits.read()
  editPolicy(dir || '/', limits.value?.Policies.find((p) => p.Directory && canonical(p.Directory) === canonical(dir))?.Policy)
}

// editPolicy opens the form. Without a directory it asks for one. As with "dfs policy set", a setting that the
// directory has can be changed, but not be inherited again.
function editPolicy(dir, own) {
  const inherit = (value) => (value ? [] : [['', 'inherited']])
  const text = (value) => ({ defaultValue: value ?? '', placeholder: 'inherited', required: Boolean(value) })
  const save = (v, Confirmed) => post('policy/set', {
    Directory: dir ?? encoded(v.Directory), Confirmed,
    Policy: { Replicas: Number(v.Replicas), Code: v.Code.replaceAll(' ', ''), Placement: v.Placement, Compress: v.Compress,
      Class: v.Class, OldAfter: Math.round(Number(v.OldAfter) * 86400) * 1e9, OldClass: v.OldClass },
  })
  const remove = { label: 'Remove the policy', danger: true, run: (v, Confirmed) => post('policy/remove', { Directory: dir, Confirmed }), done: 'The policy is removed.' }
  openForm({
    title: dir ? `Policy of ${decoded(dir)}` : 'Add a policy',
    body: html`
      ${!dir && field('Folder', 'Directory', { required: true }, 'A path such as /archive')}
      <div class="pair">
        ${choice('Copies', 'Replicas', [...inherit(own?.Replicas), ...['1', '2', '3', '4', '5'].map((n) => [n, n])], String(own?.Replicas || ''), 'Each is on another node')}
        ${field('Erasure code', 'Code', text(own?.Code), 'For large old files: such as 4+2, or off')}
        ${field('Zones', 'Placement', text(own?.Placement), 'Separated by commas, or any')}
        ${choice('Compression', 'Compress', [...inherit(own?.Compress), ['on', 'on'], ['off', 'off']], own?.Compress, 'Saves space, costs processor time')}
        ${field('Class of disks', 'Class', text(own?.Class), 'Such as ssd or hdd, or any')}
        ${field('Days until data is old', 'OldAfter', { ...text(own?.OldAfter && own.OldAfter / nanosPerDay), type: 'number', min: 0, step: 'any' }, 'It is then moved and coded')}
        ${field('Class for old data', 'OldClass', text(own?.OldClass), 'Such as hdd')}
      </div>
      <p class="muted">Files that exist already are changed in the background.${own ? ' To inherit a setting again, remove the policy and set the others.' : ''}</p>`,
    actions: [{ label: dir ? 'Save' : 'Add', run: save, done: 'The policy is set.' }, ...(own ? [remove] : [])],
    after: limits.read,
  })
}
