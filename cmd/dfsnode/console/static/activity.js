// What nodes and mounts do per second, and what makes the cluster slow.
import { millis } from './ui.js'

// Mounts report what they have done with their keepalives, every few seconds. So rates are over this time.
const ratePeriod = 10_000
let seen = [] // the states of the last ratePeriod, oldest first, each with the time at which it came

const byID = (list) => new Map((list ?? []).map((x) => [x.ID, x.Activity]))

// observeActivity takes in a new state of the cluster. now is in milliseconds.
export function observeActivity(cluster, now = Date.now()) {
  seen.push({ time: now, nodes: byID(cluster.Nodes), mounts: byID(cluster.Status.Sessions) })
  while (seen.length > 2 && now - seen[1].time >= ratePeriod) seen.shift()
}

// rate returns what a node or mount does per second, or null if that is not known yet.
export function rate(kind, id) {
  const last = seen.at(-1)
  const now = last?.[kind].get(id)
  const first = seen.find((s) => s[kind].get(id)?.Ops > 0)
  const seconds = first ? (last.time - first.time) / 1000 : 0
  if (!now || seconds < 1 || now.Ops < first[kind].get(id).Ops) return null
  const before = first[kind].get(id)
  const ops = now.Ops - before.Ops
  return {
    ops: ops / seconds,
    mean: ops ? (now.BusyNanos - before.BusyNanos) / ops / 1e6 : 0,
    read: (now.ReadBytes - before.ReadBytes) / seconds,
    written: (now.WriteBytes - before.WriteBytes) / seconds,
  }
}

// work estimates what a mount costs the cluster. An operation that the mount answers itself takes nearly no
// time. Data is sent later, so that 64 KiB count as one millisecond.
const work = (r) => (r ? r.ops * r.mean + (r.read + r.written) / 65536 : 0)

// busiestMounts returns the mounts, the busiest first, each with its rates and its share of all work.
export function busiestMounts(s) {
  const list = (s.Sessions ?? []).map((m) => ({ ...m, rate: rate('mounts', m.ID) }))
  const all = list.reduce((sum, m) => sum + work(m.rate), 0)
  return list.map((m) => ({ ...m, share: all ? work(m.rate) / all : 0 })).sort((a, b) => b.share - a.share || a.ID - b.ID)
}

export const mountName = (m) => m.Mount.Path.replace(/^rest of /, 'Files over HTTP, node ') + (m.Away ? ' (away)' : '')

export const isBusy = (n) => n.State === 'alive' && n.Load.CPU >= 0.9

// slowNodes returns the mean times of nodes that take long for a request, or much longer than the others.
export function slowNodes(s) {
  const times = (s.Nodes ?? []).map((n) => [n.ID, rate('nodes', n.ID)]).filter(([, r]) => r?.ops >= 0.5).map(([id, r]) => [id, r.mean])
  const usual = times.map(([, mean]) => mean).sort((a, b) => a - b)[times.length >> 1]
  return new Map(times.filter(([, mean]) => mean >= 100 || (mean >= 20 && mean >= 2 * usual)))
}

// slowness says what makes the cluster slow now, and who causes it. The list is empty if nothing does.
export function slowness(s) {
  const busy = (s.Nodes ?? []).filter(isBusy).map((n) => n.ID)
  const reasons = [...slowNodes(s)].map(([id, mean]) => `Node ${id} takes ${millis(mean)} for a request: its disk or network is slow, or has much to do.`)
  if (busy.length) reasons.push(`The processors of ${busy.join(', ')} are busy.`)
  const [first] = busiestMounts(s)
  if (!reasons.length || !first?.rate) return reasons
  if (first.share > 0.5 && work(first.rate) >= 50) {
    reasons.push(`Most of the work comes from ${mountName(first)} on ${first.Mount.Host}.`)
  } else if (work(first.rate) < 10) {
    reasons.push('The mounts do little, so look for other programs there, for example with top.')
  }
  return reasons
}
