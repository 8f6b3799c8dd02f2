// Quotas: their page, their form, and the line that a folder shows about its quota.
import { remote } from './api.js'
import { field, openForm, post } from './dialog.js'
import { canonical, decoded, encoded, link } from './paths.js'
import { bar, bytes, count, empty, head, html, icon, percent, plural } from './ui.js'

// limits has the quotas and the policies.
export const limits = remote('/console/quotas.json')

// recount reads the quotas again while the cluster counts the files of a new one.
export const recount = () => limits.value?.Quotas.some((q) => q.State !== 'counted') && limits.refresh()

const units = ['B', 'kB', 'MB', 'GB', 'TB', 'PB'].map((name, i) => ({ name, size: 1000 ** i, decimal: true }))
  .concat(['KiB', 'MiB', 'GiB', 'TiB', 'PiB'].map((name, i) => ({ name, size: 1024 ** (i + 1) })))

// unitOf returns the unit that a limit was probably typed in: the one with the shortest exact number. So 10 GB do not
// come back as 9.3 GiB.
const unitOf = (n) => units.filter(({ size }) => n >= size).reduce((best, u) => (String(n / u.size).length < String(n / best.size).length ? u : best))

const exact = (n) => `${n / unitOf(n).size} ${unitOf(n).name}`

// decimal writes a size in powers of 1000, to go with a limit in such a unit.
function decimal(n) {
  const unit = units.findLast((u) => u.decimal && n >= u.size) ?? units[0]
  return `${Number((n / unit.size).toPrecision(3))} ${unit.name}`
}

const tone = (share) => (share >= 1 ? 'bad' : share > 0.9 ? 'warn' : '')

// gauge shows how much of a limit is used.
const gauge = (what, used, limit, write, writeLimit) => (limit
  ? html`${bar(used / limit, what, tone(used / limit))}<small><b class=${tone(used / limit)}>${percent(used / limit)}</b> ${write(used)} of ${writeLimit(limit)}</small>`
  : html`<small>${write(used)}, no limit</small>`)

const spaceGauge = (q) => gauge(`Space of ${q.Name}`, q.Used.Bytes, q.Limits.Bytes, q.Limits.Bytes && unitOf(q.Limits.Bytes).decimal ? decimal : bytes, exact)

const filesGauge = (q) => gauge(`Files of ${q.Name}`, q.Used.Inodes, q.Limits.Inodes, count, count)

const counting = (q) => q.State !== 'counted' && html`<small>Still counting the files…</small>`

export function quotas(cluster, account) {
  const list = [...(limits.value?.Quotas ?? [])].sort((a, b) => b.Fullness - a.Fullness)
  const add = html`<button class="primary" onClick=${addQuota}>${icon('plus')}Add a quota</button>`
  const name = (q) => (q.Of.Directory && account.Files
    ? html`<a href=${link(q.Of.Directory, 'space')}>${icon('folder')}${q.Name}</a>`
    : html`<span>${icon(q.Of.Group ? 'group' : q.Of.User ? 'user' : 'folder')}${q.Name}</span>`)
  return html`
    <section>
      ${head('Quotas', 'A quota limits the space and the number of files of a folder, a user or a group.', add)}
      ${limits.status()}
      ${limits.value && !list.length && empty('quota', 'There are no quotas. Everybody may fill the disks.')}
      ${list.length > 0 && html`
        <table class="cards">
          <thead><tr><th>Quota of</th><th>Space</th><th>Files and folders</th><th><span class="hidden">Actions</span></th></tr></thead>
          <tbody>
            ${list.map((q) => html`
              <tr key=${q.Name}>
                <th scope="row">${name(q)}${counting(q)}</th>
                <td data-label="Space" class="gauge">${spaceGauge(q)}</td>
                <td data-label="Files" class="gauge">${filesGauge(q)}</td>
                <td class="actions">${Object.keys(q.Of).length > 0 && html`<button aria-label=${`Change the quota of ${q.Name}`} onClick=${() => editQuota(q.Of, q.Name, q)}>Change</button>`}</td>
              </tr>`)}
          </tbody>
        </table>`}
    </section>`
}

const limitFields = ({ Bytes = '', Inodes = '' }) => html`
  <div class="pair">
    ${field('Space', 'Bytes', { defaultValue: Bytes, placeholder: 'no limit' }, 'Such as 10 GB, 500m or 1.5 TiB')}
    ${field('Files and folders', 'Inodes', { defaultValue: Inodes, placeholder: 'no limit' }, 'Such as 100000 or 100k')}
  </div>
  <p class="muted">At a limit, writes fail with “Disk quota exceeded”, also those of root. Nothing is removed.</p>`

// changed returns the limits that the user has changed. The others stay as they are.
const changed = (values, before = {}) => Object.fromEntries(['Bytes', 'Inodes'].filter((k) => values[k] !== (before[k] ?? '')).map((k) => [k, values[k]]))

function addQuota() {
  const run = (v) => post('quota/set', { [v.kind]: v.kind === 'Directory' ? encoded(v.name) : v.name, ...changed(v) })
  openForm({
    title: 'Add a quota',
    body: html`
      <div class="segments" role="radiogroup" aria-label="Quota of">
        ${[['Directory', 'Folder'], ['User', 'User'], ['Group', 'Group']].map(([kind, text], i) => html`
          <label><input type="radio" class="hidden" name="kind" value=${kind} defaultChecked=${i === 0} />${text}</label>`)}
      </div>
      ${field('Path or name', 'name', { required: true }, 'A path such as /projects/a, or the name or number of a user or group')}
      ${limitFields({})}`,
    actions: [{ label: 'Add', run, done: 'The quota is set.' }],
    after: limits.read,
  })
}

// editQuota opens the form for a quota. q is its present state, if it exists. used says what it has now, otherwise.
function editQuota(of, name, q, used) {
  const before = q ? { Bytes: q.Limits.Bytes ? exact(q.Limits.Bytes) : '', Inodes: String(q.Limits.Inodes || '') } : {}
  const now = q?.Used ?? used
  const save = (v) => (q && !Object.keys(changed(v, before)).length ? {} : post('quota/set', { ...of, ...changed(v, before) }))
  const remove = { label: 'Remove the quota', danger: true, run: () => post('quota/remove', of), done: `The quota of ${name} is removed.` }
  openForm({
    title: `Quota of ${name}`,
    body: html`${now && html`<p>It now has ${bytes(now.Bytes)} in ${now.Inodes === 1 ? 'one file or folder' : `${count(now.Inodes)} files and folders`}.</p>`}${limitFields(before)}`,
    actions: [{ label: 'Save', run: save, done: `The quota of ${name} is set.` }, ...(q ? [remove] : [])],
    after: limits.read,
  })
}

// around returns the quotas of a directory and of those above it, the innermost first.
const around = (dir) => (limits.value?.Quotas ?? [])
  .filter((q) => q.Of.Directory && `${canonical(dir)}/`.startsWith(`${canonical(q.Of.Directory)}/`))
  .sort((a, b) => b.Of.Directory.length - a.Of.Directory.length)

// folderQuota opens the form for the quota of a directory. size is its entry in a reply to ?usage, if that is known.
export async function folderQuota(dir, size) {
  await limits.read()
  const own = around(dir).find((q) => canonical(q.Of.Directory) === canonical(dir))
  editQuota({ Directory: dir || '/' }, decoded(dir) || '/', own, size && { Bytes: size.bytes, Inodes: size.files + size.dirs })
}

// quotaLines shows the quotas that limit a directory.
export const quotaLines = (dir) => around(dir).filter((q) => q.Limits.Bytes || q.Limits.Inodes).map((q) => html`
  <div class="quota" key=${q.Name}>
    <div><span>${icon('quota')}Quota of ${canonical(q.Of.Directory) === canonical(dir) ? 'this folder' : q.Name}</span>${counting(q)}</div>
    ${q.Limits.Bytes > 0 && html`<div class="gauge">${spaceGauge(q)}</div>`}
    ${q.Limits.Inodes > 0 && html`<div class="gauge">${gauge(`Files of ${q.Name}`, q.Used.Inodes, q.Limits.Inodes, count, (n) => plural(n, 'file'))}</div>`}
  </div>`)
