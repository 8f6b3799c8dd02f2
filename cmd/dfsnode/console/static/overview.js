// The first page: what is wrong and what to do, then nodes, mounts and the work in the background.
import { busiestMounts, isBusy, mountName, observeActivity, rate, slowNodes, slowness } from './activity.js'
import { consumers } from './consumers.js'
import { field, openForm, post } from './dialog.js'
import { growth } from './growth.js'
import { plots } from './plots.js'
import { ago, bar, bytes, count, few, html, icon, millis, moment, percent, plural, std } from './ui.js'

const isSevere = (f) => f.Severity === 'critical'

// A node that does not work explains these, so they need no advice of their own.
const consequences = new Set(['redundancy', 'quorum-margin', 'under-replicated'])

// rank puts what fails now first, then nodes that do not work, which explain most of the other problems.
const rank = (f) => (isSevere(f) ? 0 : f.Name.startsWith('node-') ? 1 : 2)

// problems returns the findings, the worst first. The first node that is down has its consequences.
export function problems({ Findings: list }) {
  const sorted = [...list].sort((a, b) => rank(a) - rank(b))
  const down = sorted.find((f) => f.Name === 'node-down' || f.Name === 'node-suspect')
  if (!down) return sorted
  const effects = sorted.filter((f) => consequences.has(f.Name))
  return sorted.filter((f) => !effects.includes(f)).map((f) => (f === down ? { ...f, effects } : f))
}

const rememberedFor = 300_000 // milliseconds
const remembered = new Map() // the last problem of each kind, with the time at which it was last there

// observe takes in a new state of the cluster.
export function observe(cluster) {
  observeActivity(cluster)
  const now = Date.now()
  for (const f of problems(cluster)) remembered.set(f.Name, { ...f, time: now })
  for (const [name, f] of remembered) if (now - f.time > rememberedFor) remembered.delete(name)
}

export function overview(cluster, account) {
  if (!cluster) return null
  return html`
    <h1 class="hidden">Overview</h1>
    ${findings(cluster, account.Operator)} ${summary(cluster)} ${plots()} ${nodes(cluster)} ${growth()} ${mounts(cluster.Status)} ${consumers(cluster)} ${upkeep(cluster)}`
}

const accept = (f) => openForm({
  title: 'Accept this finding?',
  body: html`<p>${f.Cause}</p><p>It no longer counts as a problem, unless it gets worse or gets another cause.</p>
    ${field('For how long', 'For', { required: f.Severity !== 'warning' }, f.Severity === 'warning' ? 'Such as 2h or 7d. Empty: until it ends' : 'Such as 2h or 7d')}`,
  actions: [{ label: 'Accept', run: (v) => post('finding/accept', { Name: f.Name, Subject: f.Subject, For: v.For }), done: 'The finding is accepted.' }],
})

const reportAgain = (f) => openForm({
  title: 'Report this finding again?',
  body: html`<p>${f.Cause}</p>`,
  actions: [{ label: 'Report', run: () => post('finding/accept', { Name: f.Name, Subject: f.Subject, Undo: true }), done: 'The finding is reported again.' }],
})

// risk shows the data that has at most one copy left. That is worse than any warning.
const risk = ({ Relocation: r }) => (r.AtRiskBytes ?? []).slice(0, 2).map((n, left) => n > 0 && html`
  <div class="notice bad">${icon('problem')}
    <div><b>${bytes(n)} of data have ${copiesLeft[left]} left</b><p>${left ? 'One more failure would lose this data.' : 'This data cannot be read until a node returns.'}</p></div>
  </div>`)

function findings(cluster, operator) {
  const problem = (f) => html`
    <div class="notice ${isSevere(f) ? 'bad' : 'warn'}">${icon('problem')}
      <div><b>${f.Cause}</b><p>What to do: ${f.Remedy}${f.Name.startsWith('quota-') && html`. <a href="#/quotas">Open the quotas</a>`}</p>
        ${f.effects?.length > 0 && html`<p>Until then:</p><ul>${f.effects.map((e) => html`<li>${e.Cause}</li>`)}</ul>`}
        ${operator && html`<p><button class="link inline" onClick=${() => accept(f)}>Accept this finding</button></p>`}</div>
    </div>`
  const { Status: s, Findings: all } = cluster
  const slow = slowness(s)
  const over = [...remembered.values()].filter((old) => ![...all, ...(cluster.Accepted ?? [])].some((f) => f.Name === old.Name))
  return html`
    <section aria-label="Problems" class="problems">
      ${!all.length && html`
        <div class="notice good">${icon('ok')}
          <div><b>Everything works</b><p>${plural(members(s).length, 'node')}, ${plural(s.Sessions?.length ?? 0, 'mount')}, no problems found.</p></div>
        </div>`}
      ${problems(cluster).filter(isSevere).map(problem)}
      ${all.length > 0 && risk(s)}
      ${problems(cluster).filter((f) => !isSevere(f)).map(problem)}
      ${cluster.Accepted?.length > 0 && html`
        <div class="notice past">${icon('ok')}<div><b>Accepted by an operator</b>${cluster.Accepted.map((f) => html`
          <p>${f.Cause} ${operator && html`<button class="link inline" onClick=${() => reportAgain(f)}>Report it again</button>`}</p>`)}</div></div>`}
      ${slow.length > 0 && html`
        <div class="notice past">${icon('slow')}<div><b>What makes it slow now</b>${slow.map((reason) => html`<p>${reason}</p>`)}</div></div>`}
      ${over.length > 0 && html`
        <div class="notice past">${icon('past')}<div><b>Problems that are over</b>${over.map((f) => html`<p>Until ${new Date(f.time).toLocaleTimeString()}: ${f.Cause}</p>`)}</div></div>`}
    </section>`
}

const members = (s) => (s.Nodes ?? []).filter((n) => n.Member)

const sum = (list, value) => list.reduce((total, x) => total + value(x), 0)

function lastBackup(s) {
  const [last] = (s.Backups ?? []).filter((b) => b.Complete).sort((a, b) => b.Time - a.Time)
  return html`
    <div><h2>Last good backup</h2><p class="big">${last ? ago(std(last.Time)) : 'None known'}</p>
      <p>${last ? `${moment(std(last.Time))}, to ${last.Place}` : '"dfs backup" makes one'}</p></div>`
}

function summary({ Status: s, Findings: all }) {
  if (!s.Replicas || (s.Quorum && !s.Commit)) return html`<p>Node ${s.Node} does not know the files yet.</p>`
  const alive = members(s).filter((n) => n.State === 'alive')
  const away = members(s).filter((n) => n.State !== 'alive' && !n.Witness).map((n) => n.ID)
  const servers = alive.filter((n) => !n.Witness)
  const storing = servers.length < s.MinReplicas ? alive : servers
  const copies = Math.max(1, Math.min(s.Replicas, storing.length))
  const free = storing.length > servers.length ? Math.min(...storing.map((n) => n.Load.DiskFreeBytes)) : sum(servers, (n) => n.Load.DiskFreeBytes) / copies
  const lacking = s.Blobs.UnderReplicated
  const doubt = all.find((f) => f.Severity === 'unknown' || f.Name === 'replica-lost' || f.Name === 'replicas-missing')
  return html`
    <section class="tiles" aria-label="Summary">
      <div><h2>Files and folders</h2><p class="big">${count(s.Inodes)}</p><p>with ${bytes(s.Blobs.LiveBytes)} of data</p></div>
      <div><h2>Free space</h2><p class="big">${bytes(free)}</p>
        <p>for new files, each with ${copies === 1 ? 'one copy' : `${copies} copies`}</p></div>
      <div><h2>Copies of the data</h2><p class="big">${lacking || away.length ? 'Incomplete' : !doubt ? 'Complete' : doubt.Severity === 'unknown' ? 'Not known' : 'Incomplete'}</p>
        <p>${lacking ? `${count(lacking)} of ${count(s.Blobs.Count)} blobs lack a copy` : away.length ? `without ${away.join(', ')}` : doubt ? 'see above' : `${copies} of each file`}</p></div>
      ${lastBackup(s)}
    </section>`
}

export const role = (s, n) => raftRole(s, n) + (n.Witness ? ', witness' : '')

function raftRole(s, n) {
  if (!n.Member) return 'no member'
  if (n.ID === s.Leader) return 'leader'
  if (!n.Metadata) return 'storage'
  return n.Voter ? 'voter' : 'learner'
}

export function nodeState(n) {
  const state = n.State === 'left' ? 'stopped' : n.State
  const more = n.Draining && !n.Witness ? ', draining' : n.Load.MetaFull || (n.Load.ReadOnly && !n.Witness) ? ', full' : ''
  return html`<span class="state ${state === 'alive' && !more ? 'good' : state === 'dead' ? 'bad' : 'warn'}">${state}${more}</span>`
}

// disksOf describes the disks of a node that has several.
function disksOf(disks) {
  if (!disks || disks.length < 2) return null
  const state = (d) => (d.State === 'works' && d.Draining ? (d.Blobs > 0 ? 'draining' : 'drained') : d.State)
  return disks.map((d) => html`
    <small key=${d.Path} class=${d.State === 'works' ? '' : 'warn'} title=${d.Error}>${d.Path}: ${d.State === 'works' && !d.Draining ? `${bytes(d.FreeBytes)} free` : state(d)}</small>`)
}

function nodes({ Status: s, Nodes: answers }) {
  const slow = slowNodes(s)
  return html`
    <section>
      <h2>Nodes</h2>
      <table>
        <thead><tr><th>Node</th><th>State</th><th>Role</th><th>Disk</th><th class="number">CPU</th><th class="number">Memory</th><th class="number">Requests</th><th class="number">Mean time</th></tr></thead>
        <tbody>
          ${(s.Nodes ?? []).map((n) => {
            const r = rate('nodes', n.ID)
            const { DiskTotalBytes: total, DiskFreeBytes: free } = n.Load
            const used = total ? 1 - free / total : 0
            const load = (share) => (n.State === 'alive' ? percent(share) : '–')
            return html`
              <tr key=${n.ID}>
                <th scope="row">${n.ID}<small>${n.Addr}${n.Zone && `, zone ${n.Zone}`}</small></th>
                <td data-label="State">${nodeState(n)}</td>
                <td data-label="Role">${role(s, n)}</td>
                <td data-label="Disk" class="disk">${total > 0 && html`${bar(used, `Disk of ${n.ID}`, used > 0.9 ? 'warn' : '')}<small>${bytes(free)} free of ${bytes(total)}</small>`}${disksOf(answers?.find((a) => a.ID === n.ID)?.Disks)}</td>
                <td data-label="CPU" class="number ${isBusy(n) ? 'warn' : ''}">${load(n.Load.CPU)}</td>
                <td data-label="Memory" class="number">${load(n.Load.Memory)}</td>
                <td data-label="Requests" class="number">${r ? `${few(r.ops)}/s` : '–'}</td>
                <td data-label="Mean time" class="number ${slow.has(n.ID) ? 'warn' : ''}">${r?.ops ? millis(r.mean) : '–'}</td>
              </tr>`
          })}
        </tbody>
      </table>
    </section>`
}

function mounts(s) {
  const list = busiestMounts(s)
  return html`
    <section>
      <h2>Mounts, the busiest first</h2>
      ${list.length === 0 && html`<p class="muted">Nobody has mounted the filesystem. To do so on this machine: <code>dfsmount /mnt/x</code></p>`}
      ${list.length > 0 && html`
        <table>
          <thead><tr><th>Mount</th><th class="number">Share of the work</th><th class="number">Operations</th><th class="number">Mean time</th><th class="number">Read</th><th class="number">Written</th></tr></thead>
          <tbody>
            ${list.map(({ rate: r, share, ...m }) => html`
              <tr key=${m.ID}>
                <th scope="row">${mountName(m)}<small>on ${m.Mount.Host}, started ${ago(std(m.Mount.Opened))}</small></th>
                <td data-label="Share" class="number">${share ? percent(share) : '–'}</td>
                <td data-label="Operations" class="number">${r ? `${few(r.ops)}/s` : '–'}</td>
                <td data-label="Mean time" class="number">${r?.ops ? millis(r.mean) : '–'}</td>
                <td data-label="Read" class="number">${r ? `${bytes(r.read)}/s` : '–'}</td>
                <td data-label="Written" class="number">${r ? `${bytes(r.written)}/s` : '–'}</td>
              </tr>`)}
          </tbody>
        </table>`}
    </section>`
}

const copiesLeft = ['no copy', 'one copy', 'two copies', 'three or more copies']

// copying says how much the nodes have copied, how fast, and for how long they will go on.
export function copying(r) {
  const copied = `${bytes(r.CopiedBytes)} copied`
  if (!r.BytesPerSecond || !r.LeftBytes) return copied
  const minutes = Math.ceil(r.LeftBytes / r.BytesPerSecond / 60)
  const left = minutes < 120 ? plural(minutes, 'minute') : plural(Math.round(minutes / 60), 'hour')
  return `${copied}, ${bytes(r.BytesPerSecond)}/s, about ${left} left`
}

// upkeep lists what the cluster does by itself.
function upkeep({ Status: s, Nodes: answers }) {
  const repaired = sum(answers ?? [], (n) => n.Upkeep.Repaired + n.Upkeep.Healed)
  const checked = (answers ?? []).filter((n) => n.Upkeep.ScrubDone > 0)
  const share = checked.length ? sum(checked, (n) => n.Upkeep.ScrubDone) / checked.length : 0
  const r = s.Relocation
  const task = (name, text, done) => html`<li><div><b>${name}</b><span>${text}</span></div>${done !== undefined && bar(done, name)}</li>`
  return html`
    <section>
      <h2>Work in the background</h2>
      <ul class="tasks">
        ${r.Running && task('Moving data to its places', `${percent(r.Done)}, ${copying(r)}`, r.Done)}
        ${(r.AtRiskBytes ?? []).map((n, i) => n > 0 && task(`Data with ${copiesLeft[i]} left`, bytes(n)))}
        ${r.Obstacles?.split('\n').map((why) => task('Waiting', why))}
        ${task('Copies to make', s.Blobs.UnderReplicated ? plural(s.Blobs.UnderReplicated, 'blob') : 'none')}
        ${task('Checking all data for damage', checked.length ? share === 1 ? 'done' : `${percent(share)} of this round` : 'has not begun', share > 0 && share < 1 ? share : undefined)}
        ${task('Repaired since the nodes were started', repaired ? plural(repaired, 'copy').replace('copys', 'copies') : 'nothing')}
        ${task('Deleted data to be freed', s.Blobs.Garbage ? plural(s.Blobs.Garbage, 'blob') : 'none')}
      </ul>
      <p class="muted">Cluster ${s.Cluster}, version ${s.Version}, seen by node ${s.Node}.</p>
    </section>`
}
