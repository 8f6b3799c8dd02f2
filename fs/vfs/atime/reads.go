// Package atime collects when files were read, until the mount reports it to the cluster. Access
// times follow the rule of the mount option relatime (mount(8)).
package atime

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"dfs/fs"
)

const (
	readsMax = 8192 // inodes of which a read is recorded at the same time; later reads are ignored
	sendMax  = 1024 // inodes in one transaction
)

// Reads are the access times that the cluster does not know yet. Its methods may be called from any
// goroutine, but only one may call Take and Sent.
type Reads struct {
	mu    sync.Mutex
	reads map[fs.Ino]read
	sent  chan struct{} // closed by Sent; nil unless something is being sent
}

type read struct {
	seen, time fs.Time // see fs.UpdateAtime
	sending    bool
}

// New returns empty Reads.
func New() *Reads { return &Reads{reads: make(map[fs.Ino]read)} }

// Show sets the atime in a to the recorded one, unless somebody has set the atime since.
func (r *Reads) Show(a *fs.Attr) {
	r.mu.Lock()
	defer r.mu.Unlock()
	show(r.reads, a)
}

// A View keeps the recorded access times visible during one filesystem call. The mount deletes a
// record after sending it to the leader. Without a View, a call that fetched the inode's attributes
// just before that would return the old access time.
type View struct {
	of    *Reads
	reads map[fs.Ino]read // guarded by of.mu
}

// View returns a new View, in constant time. Call it before fetching the inode's attributes.
func (r *Reads) View() View {
	r.mu.Lock()
	defer r.mu.Unlock()
	return View{r, r.reads}
}

// Show sets a.Atime to the time of the inode's recorded read, even if the mount has sent that record
// since the View was created. It does not replace an access time that was set after the read.
func (v View) Show(a *fs.Attr) {
	v.of.mu.Lock()
	defer v.of.mu.Unlock()
	show(v.reads, a)
	show(v.of.reads, a)
}

func show(reads map[fs.Ino]read, a *fs.Attr) {
	if e, ok := reads[a.Ino]; ok && a.Atime == e.seen {
		a.Atime = e.time
	}
}

// Note records that the inode with the attributes a was read at a time, if the rule asks for that.
func (r *Reads) Note(a fs.Attr, t fs.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	seen := a.Atime
	show(r.reads, &a)
	e, ok := r.reads[a.Ino]
	if !a.StaleAtime(t) || e.sending || !ok && len(r.reads) >= readsMax {
		return
	}
	r.reads[a.Ino] = read{seen: seen, time: t}
}

// Len returns the number of recorded inodes that are not being sent.
func (r *Reads) Len() (n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range r.reads {
		if !e.sending {
			n++
		}
	}
	return n
}

// Take returns operations that set access times. It leaves out inodes for which later returns true.
// If it returns any, the caller calls Sent when the cluster has decided them, or when they are
// given up.
func (r *Reads) Take(later func(fs.Ino) bool) (ops []fs.Op) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, ino := range slices.Sorted(maps.Keys(r.reads)) {
		if len(ops) == sendMax {
			break
		}
		if e := r.reads[ino]; !later(ino) {
			ops = append(ops, &fs.UpdateAtime{Ino: ino, Seen: e.seen, Time: e.time})
			e.sending = true
			r.reads[ino] = e
		}
	}
	if ops != nil {
		r.sent = make(chan struct{})
	}
	return ops
}

// Sent forgets what the last Take has returned. If it was not decided, the next read is recorded
// again.
func (r *Reads) Sent() {
	r.mu.Lock()
	defer r.mu.Unlock()
	unsent := make(map[fs.Ino]read) // Views keep the old map
	for ino, e := range r.reads {
		if !e.sending {
			unsent[ino] = e
		}
	}
	r.reads = unsent
	close(r.sent)
	r.sent = nil
}

// Forget is called before somebody sets the atime of an inode. It removes what is recorded, and
// waits if that is being sent.
func (r *Reads) Forget(ctx context.Context, ino fs.Ino) error {
	r.mu.Lock()
	e, sent := r.reads[ino], r.sent
	if !e.sending {
		delete(r.reads, ino)
	}
	r.mu.Unlock()
	if !e.sending {
		return nil
	}
	select {
	case <-sent:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("inode %d: its access time is being sent: %w", ino, fs.Unavailable(ctx.Err()))
	}
}
