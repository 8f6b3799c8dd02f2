package fusefs

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"dfs/fs"
)

const (
	// unprocessedMax limits the entries of unprocessed. A thread that ends after such an answer
	// leaves one.
	unprocessedMax = 256
	// processingPoll is how often await looks at a thread, and processingMax for how long. The kernel
	// needs some microseconds for an answer, as soon as the thread has a processor.
	processingPoll = 100 * time.Microsecond
	processingMax  = 20 * time.Millisecond
)

// attrFunctions are the kernel functions that process the answers to CREATE and SETATTR.
var attrFunctions = []string{"fuse_atomic_open", "fuse_do_setattr"}

// unprocessed has the answers to CREATE and SETATTR that the kernel may not have processed yet. It
// would accept their attributes even if they have been invalidated in the meantime. See DESIGN.md,
// "Answers on their way". Type resizes uses other instances for other answers.
type unprocessed struct {
	proc    string       // where to find the kernel stacks of threads; "" if they cannot be read
	within  []string     // kernel functions; a thread that is in none of them has processed its answer
	count   atomic.Int32 // len(answers)
	mu      sync.Mutex
	answers map[uint32]fs.Ino // the inode, by the thread that the answer is for
}

// newUnprocessed takes proc, usually "/proc". Only root may read the kernel stacks there.
func newUnprocessed(proc string, within ...string) *unprocessed {
	if stack, err := os.ReadFile(proc + "/thread-self/stack"); err != nil || !isComplete(stack) {
		proc = ""
	}
	return &unprocessed{proc: proc, within: within, answers: make(map[uint32]fs.Ino)}
}

// add records an answer that a thread is about to get. It returns false if nobody could find out
// when the kernel has processed it.
func (u *unprocessed) add(thread uint32, ino fs.Ino) bool {
	if u.proc == "" || thread == 0 { // 0: a thread in another PID namespace
		return false
	}
	if u.count.Load() >= unprocessedMax {
		u.tidy()
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	full := len(u.answers) >= unprocessedMax
	if !full {
		u.answers[thread] = ino
	}
	u.count.Store(int32(len(u.answers)))
	return !full
}

// sentNext is called when a thread sends another request: so it has processed the answer before.
func (u *unprocessed) sentNext(thread uint32) {
	if u.count.Load() > 0 {
		u.remove(thread, 0)
	}
}

// remove removes the answer to a thread about an inode, or about any if ino is 0.
func (u *unprocessed) remove(thread uint32, ino fs.Ino) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if ino == 0 || u.answers[thread] == ino {
		delete(u.answers, thread)
	}
	u.count.Store(int32(len(u.answers)))
}

// await waits until the kernel has processed the answer about an inode, for at most processingMax.
// found says whether there was such an answer, and sure whether it has certainly been processed.
// That stays unknown if the thread computes all the time, or creates a file in another FUSE file
// system.
func (u *unprocessed) await(ino fs.Ino) (found, sure bool) {
	if u.count.Load() == 0 {
		return false, true
	}
	for end := time.Now().Add(processingMax); ; time.Sleep(processingPoll) {
		thread, has := u.threadOf(ino)
		if !has {
			return found, true
		}
		found = true
		if sure = u.processed(thread); sure || time.Now().After(end) {
			u.remove(thread, ino)
			return true, sure
		}
	}
}

// awaitAll is await for an inode about which several threads may get answers. It waits for at most
// processingMax in total, and only for the answers that are recorded now.
func (u *unprocessed) awaitAll(ino fs.Ino) {
	end := time.Now().Add(processingMax)
	for thread, of := range u.all() {
		if of != ino {
			continue
		}
		for ; u.isFor(thread, ino); time.Sleep(processingPoll) {
			if u.processed(thread) || time.Now().After(end) {
				u.remove(thread, ino)
				break
			}
		}
	}
}

// has reports whether an answer about an inode is recorded.
func (u *unprocessed) has(ino fs.Ino) bool {
	if u.count.Load() == 0 {
		return false
	}
	_, has := u.threadOf(ino)
	return has
}

// isFor reports whether an answer about an inode is recorded for a thread.
func (u *unprocessed) isFor(thread uint32, ino fs.Ino) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.answers[thread] == ino
}

// all returns a copy of the answers.
func (u *unprocessed) all() map[uint32]fs.Ino {
	u.mu.Lock()
	defer u.mu.Unlock()
	return maps.Clone(u.answers)
}

// threadOf returns the thread that gets the answer about an inode.
func (u *unprocessed) threadOf(ino fs.Ino) (thread uint32, has bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for thread, of := range u.answers {
		if of == ino {
			return thread, true
		}
	}
	return 0, false
}

// tidy removes all answers that have been processed.
func (u *unprocessed) tidy() {
	for thread, ino := range u.all() {
		if u.processed(thread) {
			u.remove(thread, ino)
		}
	}
}

// processed reports whether a thread has certainly processed its answer, because its kernel stack
// shows that it does something else. The stack of a running thread shows nothing.
func (u *unprocessed) processed(thread uint32) bool {
	stack, err := os.ReadFile(fmt.Sprintf("%s/%d/stack", u.proc, thread))
	if err != nil { // the thread has ended
		return errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.ESRCH)
	}
	in := func(function string) bool { return bytes.Contains(stack, []byte(function)) }
	return isComplete(stack) && !slices.ContainsFunc(u.within, in)
}

// isComplete reports whether a kernel stack goes down to where the thread has entered the kernel. The
// kernel may have read only a part of it if the thread was running.
func isComplete(stack []byte) bool {
	lines := bytes.Split(bytes.TrimSpace(stack), []byte("\n"))
	last := lines[len(lines)-1]
	return slices.ContainsFunc([]string{"] entry_", "] asm_", "] el0t_", "] ret_from_fork"}, func(entry string) bool {
		return bytes.Contains(last, []byte(entry))
	})
}
