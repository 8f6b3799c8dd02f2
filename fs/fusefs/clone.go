package fusefs

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
	"unsafe"

	"dfs/fs"
	"dfs/fs/access"
	"dfs/fs/fusefs/internal/kernelcache"
	"dfs/fs/fusefs/internal/procfs"
	"dfs/fs/fusefs/internal/protocol"
	"dfs/fs/vfs"

	"golang.org/x/sys/unix"
)

// "dfs clone" has the mount make the clone, so that a user needs no certificate. The kernel must
// resolve both paths: only it knows about bind mounts, read-only mounts and security modules.
//
//  1. The program opens the source, and gets a token by cloneIoctl with cloneBegin.
//  2. It asks for a symlink at the destination, to clonePrefix and the token. The kernel checks that
//     it may create this name. The mount notes the name and the user, and refuses with EBUSY. It
//     must not clone now, because the kernel has locked the directory.
//  3. The program waits for cloneRun. If it dies, the kernel interrupts that request.
const clonePrefix = "\x01dfs-clone:"

// cloneMessage is the argument of cloneIoctl, and its reply.
type cloneMessage struct {
	Order       uint64
	Done, Total uint64 // names; at the end of a restore, Total is access.Restored.Earlier
	Token       [32]byte
	Error       [2048]byte // why cloneRun has failed; an errno could not name the file
}

// cloneIoctl is _IOWR('d', 2, cloneMessage).
const cloneIoctl = 3<<30 | uint32(unsafe.Sizeof(cloneMessage{}))<<16 | 'd'<<8 | 2

const (
	cloneBegin        = iota
	cloneBeginCounted // the mount also counts the source
	cloneRun
	cloneCount // only return the numbers
	cloneStop  // end cloneRun
)

const (
	progressEvery = 200 * time.Millisecond
	clonesMax     = 4096        // tokens of one mount
	cloneRunAfter = time.Minute // how long a token is valid for cloneRun
)

// ErrCannotClone means that the mount does not make this clone: it runs an older version, or the
// source is in a snapshot, or is neither a regular file nor a directory.
var ErrCannotClone = errors.New("the mount cannot make this clone itself")

// Clone has a mount clone a file or directory to a new name on the same mount; see
// access.Tree.Clone. Unless progress is nil, it is called often with the numbers of names.
func Clone(ctx context.Context, from, to string, progress func(done, total uint64)) error {
	info, err := os.Stat(from)
	if err != nil {
		return err
	}
	if !info.IsDir() && !info.Mode().IsRegular() {
		return ErrCannotClone
	}
	src, err := os.Open(from)
	if err != nil {
		return err
	}
	defer src.Close() // nothing was written
	_, err = runClone(ctx, src, "", to, progress)
	return err
}

// runClone takes the three steps, and returns the last reply. request is empty, or asks for a restore.
func runClone(ctx context.Context, src *os.File, request, to string, progress func(done, total uint64)) (*cloneMessage, error) {
	m := &cloneMessage{Order: cloneBegin}
	if progress != nil {
		m.Order = cloneBeginCounted
	}
	if err := ioctl(src, cloneIoctl, m); errors.Is(err, unix.ENOTTY) {
		return m, ErrCannotClone
	} else if err != nil {
		return m, err
	}
	if err := unix.Symlink(clonePrefix+cString(m.Token[:])+request, to); !errors.Is(err, unix.EBUSY) {
		if err == nil { // another filesystem has made it
			err = errors.Join(unix.EXDEV, os.Remove(to))
		}
		return m, fmt.Errorf("the destination: %w", err)
	}
	return m, awaitClone(ctx, src, m, progress)
}

// awaitClone has the mount clone, and gives it the other orders until it has finished. It leaves the last
// reply in run.
func awaitClone(ctx context.Context, src *os.File, run *cloneMessage, progress func(done, total uint64)) error {
	run.Order = cloneRun
	token, ended := run.Token, make(chan error, 1)
	go func() { ended <- ioctl(src, cloneIoctl, run) }()
	ticker := time.NewTicker(progressEvery)
	defer ticker.Stop()
	for {
		select {
		case err := <-ended:
			text := cString(run.Error[:])
			if why, ok := strings.CutPrefix(text, access.ErrInexact.Error()); ok { // only the text can cross the kernel
				return fmt.Errorf("%w%s", access.ErrInexact, why)
			}
			if text != "" {
				return errors.New(text)
			}
			if err == nil && progress != nil {
				progress(run.Done, run.Done)
			}
			return err
		case <-ticker.C:
		}
		m := cloneMessage{Order: cloneCount, Token: token}
		if ctx.Err() != nil {
			m.Order = cloneStop
		}
		if ioctl(src, cloneIoctl, &m) == nil && progress != nil { // else it has just finished
			progress(m.Done, m.Total)
		}
	}
}

// ioctl sends a message to the mount of a file, and replaces it with the reply.
func ioctl[T cloneMessage | warmMessage | replaceMessage | traceMessage | pastNameMessage](f *os.File, cmd uint32, m *T) error {
	if _, _, e := unix.Syscall(unix.SYS_IOCTL, f.Fd(), uintptr(cmd), uintptr(unsafe.Pointer(m))); e != 0 {
		return e
	}
	return nil
}

func cString(b []byte) string {
	text, _, _ := bytes.Cut(b, []byte{0})
	return string(text)
}

// cloner serves cloneIoctl.
type cloner struct {
	cache     *kernelcache.Cache
	unchecked bool // the mount checks no permissions

	mu   sync.Mutex
	jobs map[string]*cloneJob // by token
}

type cloneJob struct {
	from     fs.Ino
	began    time.Time
	progress access.Progress

	// cloner.mu protects these. Once stop is set, they do not change.
	to      fs.Name
	user    access.User
	restore *access.Restoration // nil: it is a clone
	stop    context.CancelFunc  // nil: it does not run yet
}

func (c *cloner) ioctl(r *protocol.Request, arg, reply []byte) (err error) {
	var m cloneMessage
	if _, err := binary.Decode(arg, binary.NativeEndian, &m); err != nil {
		return fs.ErrInvalid
	}
	switch token := cString(m.Token[:]); m.Order {
	case cloneBegin, cloneBeginCounted:
		token, err = c.begin(r.Ino(), m.Order == cloneBeginCounted)
		copy(m.Token[:], token)
	case cloneRun:
		err = c.run(r, token, &m)
	case cloneCount, cloneStop:
		err = c.with(token, func(j *cloneJob) error {
			if m.Done, m.Total = j.progress.Done.Load(), j.progress.Total.Load(); m.Order == cloneStop && j.stop != nil {
				j.stop()
			}
			return nil
		})
	default:
		err = fs.ErrInvalid
	}
	if err == nil {
		_, err = binary.Encode(reply, binary.NativeEndian, &m)
	}
	return err
}

func (c *cloner) begin(from fs.Ino, count bool) (token string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for token, j := range c.jobs {
		if j.stop == nil && time.Since(j.began) > cloneRunAfter {
			delete(c.jobs, token)
		}
	}
	if len(c.jobs) >= clonesMax {
		return "", fs.ErrBusy
	}
	token = rand.Text()
	c.jobs[token] = &cloneJob{from: from, began: time.Now(), progress: access.Progress{Count: count}}
	return token, nil
}

// with calls fn for a job, under mu.
func (c *cloner) with(token string, fn func(*cloneJob) error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	j := c.jobs[token]
	if j == nil { // the token is from another mount
		return fs.ErrCrossDevice
	}
	return fn(j)
}

// setDestination handles a symlink with clonePrefix. It always returns an error.
func (c *cloner) setDestination(r *protocol.Request, request, name string) (err error) {
	var restore *access.Restoration
	token, request, restores := strings.Cut(request, requestSeparator)
	if restores {
		if restore, err = parseRestoration(request); err != nil {
			return err
		}
	}
	who := r.Caller(0)
	groups, root := procfs.Privileges(r.Pid, who.UID, who.GID)
	user := access.User{UID: who.UID, GID: who.GID, Groups: groups, Root: root || c.unchecked}
	if s := r.FS().Squash(); s.On() {
		if !s.AllowsUser(who.UID) {
			groups = nil
		}
		user.UID, user.GID = s.Map(who.UID, who.GID)
		user.Groups = append(slices.DeleteFunc(groups, func(g uint32) bool { return !s.AllowsGroup(g) }), user.GID)
		user.Root = false
	}
	return c.with(token, func(j *cloneJob) error {
		if j.stop != nil {
			return fs.ErrInvalid
		}
		j.to, j.user, j.restore = fs.Name{Dir: r.Ino(), Name: strings.Clone(name)}, user, restore
		return fs.ErrBusy
	})
}

func (c *cloner) run(r *protocol.Request, token string, reply *cloneMessage) error {
	ctx, stop := context.WithCancel(r.Background())
	defer stop()
	var job *cloneJob
	err := c.with(token, func(j *cloneJob) error {
		if j.stop != nil || j.to.Dir == 0 {
			return fs.ErrInvalid
		}
		job, j.stop = j, stop
		return nil
	})
	if err != nil {
		return err
	}
	defer context.AfterFunc(r, stop)()
	restored, err := job.copy(ctx, r.FS())
	if err != nil {
		copy(reply.Error[:], err.Error())
	}
	reply.Done, reply.Total = job.progress.Done.Load(), restored.Earlier
	// The kernel has cached that the name is missing. It may exist after an error, too.
	r.MayWait()
	c.cache.DropNames()
	c.cache.Notify(job.to.Dir, 0)
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.jobs, token)
	return nil
}

func (j *cloneJob) copy(ctx context.Context, f *vfs.FS) (access.Restored, error) {
	tree := access.Tree{FS: f, User: j.user}
	if j.restore == nil {
		return access.Restored{}, tree.CloneInode(ctx, j.from, j.to, &j.progress)
	}
	tree.Root, tree.ShowsPast, j.restore.To = j.from, true, j.to
	return tree.Restore(ctx, *j.restore, &j.progress)
}
