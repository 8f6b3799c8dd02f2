// Finds what was deleted from a folder, in the trash and in the snapshots, and brings it back.
import { ask, Refusal, within } from './api.js'
import { asParameter, lastName, past, pathOf, trash, url } from './paths.js'
import { openSnapshots, snapshotList } from './snapshots.js'
import { draw } from './ui.js'

const foundMax = 1000 // after so many names, the search opens no further snapshot
const shownMax = 1000

export const trashOf = (dir) => url(`${dir}/.snapshots/${trash}`)

// deleter says who has deleted an entry of the trash, as far as that is known.
export function deleter({ deleted_by: by }) {
  if (by?.account) return `by account ${by.account}`
  return [by?.user && `by ${by.user}`, by?.host && `on ${by.host}`].filter(Boolean).join(' ')
}

const byName = (entries) => new Map(entries?.map((e) => [lastName(e.href), e]))

const inTrash = (e) => past(pathOf(e)).snapshot === trash

// findDeleted begins a search, and returns its state. entries are all that the directory has now, or null if it has too
// many to know them: only the trash can then tell what is deleted. Of each name the search finds the newest copy.
export function findDeleted(dir, entries) {
  const search = { found: new Map(), running: true, failure: '', partial: !entries, stop: () => (search.running = false) }
  const present = byName(entries)
  const note = (e) => {
    const name = lastName(e.href)
    const known = search.found.get(name)
    const newer = !known || (inTrash(known) && Date.parse(e.ctime) > Date.parse(known.ctime))
    if (newer && (inTrash(e) || !present.has(name))) search.found.set(name, e)
  }
  const lookIn = async (place) => {
    // With these errors, the place has no such directory for the user.
    await within(place, note).catch((error) => [403, 404, 409].includes(error.status) || (search.failure = error.message))
    draw()
  }
  const run = async () => {
    await Promise.all([lookIn(trashOf(dir)), openSnapshots()])
    for (const s of entries ? snapshotList() : []) {
      if (search.running && search.found.size < foundMax) await lookIn(url(`/.snapshots/${encodeURIComponent(s.Name)}${dir}`))
    }
    search.stop()
    draw()
  }
  run()
  return search
}

// otherName is the name of a copy whose own name is taken.
const otherName = (path, snapshot) => `${path}%20(${snapshot === trash ? 'restored' : snapshot})`

const restored = new Set() // the entries that this page has brought back
const identity = (e) => `${e.href} ${e.ctime}`

// stillDeleted returns what a search has found and is not back yet, the last deleted first. The trash keeps what was
// brought back. A file that has only taken its name differs from it in size or time. A folder of the same name may lack
// the files, so it does not count.
export function stillDeleted(search, entries) {
  const present = byName(entries)
  const names = new Map(entries?.map((e) => [e.name, e]))
  const same = (e, now) => (e.type === 'directory' ? now && restored.has(identity(e)) : now?.size === e.size && now.mtime === e.mtime)
  const isBack = ([name, e]) => (inTrash(e) ? same(e, present.get(name)) || same(e, names.get(`${e.name} (restored)`)) : present.has(name))
  return [...search.found].filter((found) => !isBack(found)).map(([, e]) => e)
    .sort((a, b) => inTrash(b) - inTrash(a) || Date.parse(b.ctime) - Date.parse(a.ctime)).slice(0, shownMax)
}

// restoreAs has the node restore an entry, as "dfs undelete" does: all of it, or nothing. progress gets the number of files.
// It returns how many files were deleted before the removal of a folder, and have not come back.
async function restoreAs(e, to, tree, progress) {
  const answer = await ask(`${e.href}?restore=${asParameter(to)}&tree=${tree}&progress`, { method: 'POST' })
  const reader = answer.body.pipeThrough(new TextDecoderStream()).getReader()
  for (let text = ''; ; ) {
    const { value, done } = await reader.read()
    if (done) throw new Error('The connection broke. The copy is either complete or missing.')
    const lines = (text + value).split('\n')
    text = lines.pop()
    for (const status of lines.map((line) => JSON.parse(line))) {
      if (status.code) throw new Refusal(answer.status, status.code, status.message)
      if (status.complete) return status.earlier
      progress(status.done)
    }
  }
}

// restore copies an entry of a snapshot or of the trash to its old place, or to another name if that is taken. It returns
// the path of the copy, and what restoreAs returns. With all, it takes whatever the trash has of a folder.
export async function restore(e, all, progress) {
  const { snapshot, present } = past(pathOf(e))
  const tree = all ? 'all' : ''
  let to = present
  const earlier = await restoreAs(e, to, tree, progress).catch((error) => {
    if (error.code === 'busy') throw new Error(`The cluster is still moving the files of ${e.name} to the trash. Try again in a moment.`)
    if (error.code !== 'already_exists') throw error
    return restoreAs(e, (to = otherName(present, snapshot)), tree, progress)
  })
  restored.add(identity(e))
  return { to, earlier }
}
