// The nodes with their disks, and the forms that drain them.
import { choice, field, openForm, post } from './dialog.js'
import { copying, nodeState, role } from './overview.js'
import { bar, bytes, count, head, html, icon, notice, percent, plural } from './ui.js'

export function nodes(cluster, account) {
  if (!cluster) return null
  const { Status: s, Nodes: answers } = cluster
  const r = s.Relocation
  return html`
    <section>
      ${head('Nodes and disks', 'Before you take a node or a disk out of service, drain it: its file data then moves to the others.',
        account.Operator && html`<button onClick=${addMachine}>${icon('plus')}Add a machine</button>`)}
      ${r.Running && r.Copied > 0 && html`<div class="gauge">${bar(r.Done, 'Moving data')}<small><b>${percent(r.Done)}</b> Moving data to its places, ${copying(r)}</small></div>`}
      ${r.Stuck > 0 && notice('warn', `No other node can take ${plural(r.Stuck, 'blob')}`, 'Add a node or free space; the cluster then continues by itself.')}
    </section>
    ${(s.Nodes ?? []).filter((n) => n.Member).map((n) => node(s, n, answers?.find((a) => a.ID === n.ID), account.Operator, cluster.Maintained?.includes(n.ID)))}`
}

function node(s, n, answer, operator, maintained) {
  const disks = answer?.Disks ?? []
  const blobs = disks.reduce((sum, d) => sum + d.Blobs, 0)
  return html`
    <section key=${n.ID} aria-label=${`Node ${n.ID}`}>
      <div class="head">
        <div><h2>${n.ID} ${nodeState(n)}</h2><p class="muted">${role(s, n)}, ${n.Addr}${n.Zone && `, zone ${n.Zone}`}</p></div>
        ${operator && html`
          <div class="tools">
            <button onClick=${() => (maintained ? endMaintenance(n) : announceMaintenance(n))}>${maintained ? 'End the maintenance' : 'Announce maintenance'}</button>
            ${!n.Witness && html`<button onClick=${() => (n.Draining ? undrainNode(n) : drainNode(s, n))}>${n.Draining ? 'Use the node again' : 'Drain the node'}</button>`}
          </div>`}
      </div>
      ${maintained && html`<p class="muted">The node is under maintenance, so it is neither reported nor replaced while it is down.</p>`}
      ${n.Witness && html`<p class="muted">A witness stores file data only while a server is away.${blobs > 0 && ` It has ${plural(blobs, 'blob')} to give back.`}</p>`}
      ${n.Draining && !n.Witness && disks.length > 0 && html`<p class="muted">${blobs ? `The node gets no new file data. It still has ${plural(blobs, 'blob')}.` : 'The node has no file data any more.'}</p>`}
      ${!disks.length ? html`<p class="muted">The node does not answer, so its disks are unknown.</p>` : html`
        <table class="cards disks">
          <thead><tr><th>Disk</th><th>State</th><th>Space</th><th class="number">Blobs</th><th><span class="hidden">Actions</span></th></tr></thead>
          <tbody>${disks.map((d) => disk(n, d, operator && (disks.length > 1 || d.State === 'failed' || d.Draining)))}</tbody>
        </table>`}
    </section>`
}

// diskState is that of "dfs node disk ls".
const diskState = (d) => (d.State !== 'works' ? d.State : d.Draining ? (d.Blobs ? 'draining' : 'drained') : d.ReadOnly ? 'full' : 'works')

function disk(n, d, changeable) {
  const state = diskState(d)
  const used = 1 - d.FreeBytes / d.TotalBytes
  const [label, open] = d.State === 'failed' ? ['Open again', openDisk] : d.Draining ? ['Use again', undrainDisk] : ['Drain', drainDisk]
  return html`
    <tr key=${d.Path}>
      <th scope="row"><span>${icon('disk')}${d.Path}</span>${d.Class && html`<small>Class ${d.Class}</small>`}${d.Error && html`<small>${d.Error}</small>`}</th>
      <td data-label="State"><span class="state ${state === 'works' ? 'good' : state === 'failed' ? 'bad' : 'warn'}">${state}</span></td>
      <td data-label="Space" class="gauge">${d.TotalBytes > 0 ? html`${bar(used, `Disk ${d.Path}`, used > 0.9 ? 'warn' : '')}<small>${bytes(d.FreeBytes)} free of ${bytes(d.TotalBytes)}</small>` : '–'}</td>
      <td data-label="Blobs" class="number">${count(d.Blobs)}</td>
      <td class="actions">${changeable && html`<button aria-label=${`${label}: ${d.Path}`} onClick=${() => open(n, d)}>${label}</button>`}</td>
    </tr>`
}

function drainNode(s, n) {
  const others = s.Nodes.filter((o) => o.Member && o.ID !== n.ID && o.State === 'alive' && !o.Draining).length
  openForm({
    title: `Drain the node ${n.ID}?`,
    body: html`<p>All its file data moves to other nodes, and it gets no new data. It stays a member of the cluster. You can take this back at any time.</p>
      ${others < s.Replicas && notice('warn', `Files have ${s.Replicas} copies, and there ${others === 1 ? 'is' : 'are'} only ${plural(others, 'other node')} for them`, 'Add a node first.')}`,
    actions: [{ label: 'Drain', run: () => post('node/drain', { Node: n.ID, Drain: true }), done: `Node ${n.ID} is being drained.` }],
  })
}

const announceMaintenance = (n) => openForm({
  title: `Announce maintenance of ${n.ID}`,
  body: html`<p>Until the end of this time, the cluster neither reports the node as down nor copies its data to others. Before you stop it, run <code>dfs node ok-to-stop ${n.ID}</code>.</p>
    ${field('For how long', 'For', { defaultValue: '2h', required: true }, 'Such as 90min, 4h or 2d')}`,
  actions: [{ label: 'Announce', run: (v) => post('node/maintenance', { Node: n.ID, For: v.For }), done: `Node ${n.ID} is under maintenance.` }],
})

const endMaintenance = (n) => openForm({
  title: `End the maintenance of ${n.ID}?`,
  body: html`<p>If the node is down, the cluster reports it again, and replaces its data.</p>`,
  actions: [{ label: 'End', run: () => post('node/maintenance', { Node: n.ID, End: true }), done: `The maintenance of ${n.ID} is over.` }],
})

const addMachine = () => openForm({
  title: 'Add a machine',
  body: choice('The machine is', 'Role', [['node', 'a node or a witness'], ['mount', 'a client that mounts'], ['admin', "an operator's machine"]], 'node'),
  actions: [{ label: 'Show the command', run: (v) => post('machine/add', { Role: v.Role }) }],
})

const undrainNode = (n) => openForm({
  title: `Use the node ${n.ID} again?`,
  body: html`<p>It stores file data again.</p>`,
  actions: [{ label: 'Use again', run: () => post('node/drain', { Node: n.ID, Drain: false }), done: `Node ${n.ID} stores file data again.` }],
})

const changeDisk = (n, d, Change) => post('disk/change', { Node: n.ID, Disk: d.Path, Change })

const drainDisk = (n, d) => openForm({
  title: `Drain the disk ${d.Path} of ${n.ID}?`,
  body: html`<p>All its file data moves to the other disks of this node, and it gets no new data. You can take this back at any time.</p>`,
  actions: [{ label: 'Drain', run: () => changeDisk(n, d, 'drain'), done: 'The disk is being drained.' }],
})

const undrainDisk = (n, d) => openForm({
  title: `Use the disk ${d.Path} of ${n.ID} again?`,
  body: html`<p>It stores file data again.</p>`,
  actions: [{ label: 'Use again', run: () => changeDisk(n, d, 'undrain'), done: 'The disk stores file data again.' }],
})

const openDisk = (n, d) => openForm({
  title: `Open the disk ${d.Path} of ${n.ID} again`,
  body: html`<p>First mount the disk in its old place.</p>
    ${choice('The disk is', 'change', [['open', 'the old one, with its data'], ['new', 'a new, empty one']], 'open')}`,
  actions: [{ label: 'Open', run: (v) => changeDisk(n, d, v.change), done: 'The node is opening the disk.' }],
})
