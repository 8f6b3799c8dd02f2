// The list of snapshots.
import { askJSON } from './api.js'
import { field, openForm, post } from './dialog.js'
import { ago, bytes, draw, empty, head, html, icon, moment, notice, plural, std } from './ui.js'

let answer = null // the last answer
let failure = ''

// openSnapshots asks for the list when a page that shows it is opened. The node reads much for it.
export async function openSnapshots() {
  try {
    answer = await askJSON('/console/snapshots.json').catch(listed)
    failure = ''
  } catch (error) {
    failure = error.message
  }
  draw()
}

// listed returns the names of the snapshots from the directory that has them, for accounts that may not see
// the state of the cluster.
async function listed(refusal) {
  if (refusal.status !== 403) throw refusal
  const { entries } = await askJSON('/v1/past/.snapshots?list')
  return { Snapshots: entries.map((e) => ({ ID: e.name, Name: e.name })) }
}

// snapshotList returns the snapshots, the newest first.
export const snapshotList = () => [...(answer?.Snapshots ?? [])].reverse()

export function snapshots(cluster, { Operator, Files }) {
  const list = snapshotList()
  const schedule = answer?.Schedule
  const make = Operator && html`<button class="primary" onClick=${create}>${icon('plus')}Make a snapshot</button>`
  return html`
    <section>
      ${head('Snapshots', 'A snapshot is the whole tree of files as it was at one moment. Open one to look at old files, and to bring back what was deleted.', make)}
      ${failure && notice('bad', failure)}
      ${answer && !list.length && empty('past', 'There are no snapshots yet.')}
      ${list.length > 0 && html`
        <table class="cards">
          <thead><tr><th>Name</th><th>Made</th><th class="number">Removing it frees</th>${Operator && html`<th><span class="hidden">Actions</span></th>`}</tr></thead>
          <tbody>
            ${list.map((s) => html`
              <tr key=${s.ID}>
                <th scope="row">${Files ? html`<a href=${`#/files/.snapshots/${encodeURIComponent(s.Name)}`}>${icon('past')}${s.Name}</a>` : html`<span>${icon('past')}${s.Name}</span>`}</th>
                <td data-label="Made" title=${moment(std(s.Time))}>${ago(std(s.Time))}${s.By && `, by ${s.By}`}${s.Held && ', held'}</td>
                <td data-label="Frees" class="number">${bytes(s.Bytes)}</td>
                ${Operator && html`<td class="actions">${actions(s)}</td>`}
              </tr>`)}
          </tbody>
        </table>`}
      ${schedule && html`<p class="muted">The cluster makes snapshots by itself and keeps ${schedule.Hourly ? `the last ${plural(schedule.Hourly, 'hourly one')}` : 'no hourly ones'} and
        ${schedule.Daily ? ` the last ${plural(schedule.Daily, 'daily one')}` : ' no daily ones'}. ${Operator && html`<button class="link inline" onClick=${() => reschedule(schedule)}>Change that</button>`}</p>`}
    </section>`
}

const actions = (s) => s.Held
  ? html`<button aria-label=${`Release ${s.Name}`} onClick=${() => release(s)}>Release</button>`
  : html`<button aria-label=${`Hold ${s.Name}`} onClick=${() => hold(s)}>Hold</button>
    <button class="danger" aria-label=${`Remove ${s.Name}`} onClick=${() => remove(s)}>Remove</button>`

const hold = ({ Name }) => openForm({
  title: `Hold the snapshot ${Name}?`,
  body: html`<p>Nothing removes it until you release it. It keeps its space even if the disks are full.</p>`,
  actions: [{ label: 'Hold', run: () => post('snapshot/hold', { Name }), done: `The snapshot ${Name} is held.` }],
  after: openSnapshots,
})

const release = ({ Name }) => openForm({
  title: `Release the snapshot ${Name}?`,
  body: html`<p>If it is an old automatic snapshot, the cluster may then remove it at once.</p>`,
  actions: [{ label: 'Release', danger: true, run: () => post('snapshot/release', { Name }), done: `The snapshot ${Name} is released.` }],
  after: openSnapshots,
})

const create = () => openForm({
  title: 'Make a snapshot',
  body: html`${field('Name', 'Name', { placeholder: 'the present time' })}
    <p class="muted">It takes no time and, at first, no space. It stays until you remove it.</p>`,
  actions: [{ label: 'Make it', run: (v) => post('snapshot/create', v), done: ({ Name }) => `The snapshot ${Name} is made.` }],
  after: openSnapshots,
})

const remove = ({ Name }) => openForm({
  title: `Remove the snapshot ${Name}?`,
  body: html`<p>Old files that only this snapshot has are then lost for good.</p>`,
  actions: [{ label: 'Remove', danger: true, run: () => post('snapshot/remove', { Name }), done: `The snapshot ${Name} is removed.` }],
  after: openSnapshots,
})

function reschedule(schedule) {
  const number = (label, name) => field(label, name, { type: 'number', min: 0, required: true, defaultValue: String(schedule[name]) })
  openForm({
    title: 'Automatic snapshots',
    body: html`<div class="pair">${number('Hourly ones to keep', 'Hourly')}${number('Daily ones to keep', 'Daily')}</div>
      <p class="muted">With 0 the cluster makes none. It removes the oldest ones beyond these numbers, unless they are held.</p>`,
    actions: [{ label: 'Save', run: (v) => post('snapshot/schedule', { Hourly: Number(v.Hourly), Daily: Number(v.Daily) }), done: 'The schedule is set.' }],
    after: openSnapshots,
  })
}
