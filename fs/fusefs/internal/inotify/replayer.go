// Package inotify makes inotify(7) work for changes by other mounts. The kernel generates events only
// for system calls on this machine. So a helper process repeats each remote change as a system call on
// this mount (inotify replay). The mount replies to these calls without changing anything, and the
// kernel notifies the watching programs.
//
// Caveat: it works only for root. DESIGN.md says why a replay is safe, and which events are missing.
package inotify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"dfs/fs"
	"dfs/fs/fusefs/internal/mounthelper"
	"dfs/fs/fusefs/internal/protocol"
	"dfs/fs/internal/ledger"
	"dfs/fs/retry"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

const (
	// After a scan for inotify watches, the next one waits for scanRest times as long, and at most
	// for scanRestMax.
	scanRest    = 10
	scanRestMax = time.Second
	// backlogMax is how many replies of the stream wait for a scan, or for their replay.
	backlogMax = 1024
	// retryDelay is the time between two attempts to start a helper or to open the stream of
	// changes.
	retryDelay = 2 * time.Second
)

// Replayer repeats the changes of other mounts while programs watch this mount.
type Replayer struct {
	conn    *protocol.Conn
	watcher fs.Watcher
	command func() *exec.Cmd // see fusefs.Config.Helper
	handler *handler

	watched           map[fs.Ino]bool // inodes with inotify watches
	scanned, nextScan time.Time       // when the last scan for them began, and when another may
	unclosed          *unclosed
	hello             mounthelper.Hello
	helper            *mounthelper.Process // nil: none is running
	record            *ledger.Helper       // of helper

	ctx    context.Context // ends with the mount
	cancel context.CancelFunc
	loops  sync.WaitGroup
}

// SameAttr replies to a SETATTR with the file's attributes, and changes nothing. The caller calls done when
// the kernel has processed a successful reply.
type SameAttr func(cancel <-chan struct{}, in *fuse.InHeader, out *fuse.AttrOut) (done func(), _ fuse.Status)

// New returns a Replayer, and the file system that must get all requests in place of inner.
func New(conn *protocol.Conn, inner fuse.RawFileSystem, same SameAttr, w fs.Watcher,
	command func() *exec.Cmd) (*Replayer, fuse.RawFileSystem) {
	p := &Replayer{conn: conn, watcher: w, command: command, handler: newHandler(conn, inner)}
	p.handler.sameAttr = same
	p.handler.fakes.Add(conn.FS.Ledger().Process.Load() % 1024 << 32) // the kernel may have those of earlier processes
	p.ctx, p.cancel = context.WithCancel(context.Background())
	return p, p.handler
}

// Start starts the replay. The mount must be in service.
func (p *Replayer) Start(dir string, dev uint64) {
	p.hello = mounthelper.Hello{Mount: dir, Dev: dev, Generation: p.conn.Generation}
	p.unclosed = newUnclosed(p.conn.FS.Ledger().Unclosed)
	p.loops.Go(func() { p.run(p.ctx) })
}

// kernelDev converts a device number to the encoding that the kernel uses in /proc.
func kernelDev(dev uint64) uint64 { return uint64(unix.Major(dev))<<20 | uint64(unix.Minor(dev)) }

// Close ends the replay, and waits for its goroutines. It may be called twice.
func (p *Replayer) Close() {
	p.cancel()
	p.loops.Wait()
}

// Abandon is Close that does not wait, because the helper may wait for a reply of the next process.
func (p *Replayer) Abandon() { p.cancel() }

// scanWatches makes sure that p.watched has all watches that were set before a time.
func (p *Replayer) scanWatches(ctx context.Context, before time.Time) {
	if p.scanned.After(before) || retry.Sleep(ctx, time.Until(p.nextScan)) != nil {
		return
	}
	p.scanned = time.Now()
	p.watched = watchedInodes("/proc", kernelDev(p.hello.Dev))
	p.nextScan = time.Now().Add(min(scanRest*time.Since(p.scanned), scanRestMax))
	if len(p.watched) == 0 {
		p.drop()
	}
}

// run replays changes until ctx ends.
func (p *Replayer) run(ctx context.Context) {
	defer p.drop()
	for ctx.Err() == nil {
		if err := p.follow(ctx); err != nil && ctx.Err() == nil {
			p.conn.Logger.Warn("inotify replay is interrupted: programs may miss changes of other mounts; trying again",
				"err", err)
			_ = retry.Sleep(ctx, retryDelay) // the loop notices the end of ctx
		}
		p.drop()
	}
}

// follow replays changes until an error. It also does so without watches, because one may be set at
// any time.
func (p *Replayer) follow(ctx context.Context) (err error) {
	stream, err := p.watcher.Watch(ctx, fs.WatchRequest{Ino: p.conn.FS.Root(), After: p.replayed()})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stream.Close()) }()
	backlog := make(chan reply, backlogMax)
	both, ctx := errgroup.WithContext(ctx)
	both.Go(func() error { return p.replayAll(ctx, backlog) })
	both.Go(func() error {
		for {
			c, err := stream.Recv(ctx)
			select {
			case backlog <- reply{c, err, time.Now()}:
			case <-ctx.Done():
			}
			if err != nil || ctx.Err() != nil {
				close(backlog)
				return nil
			}
		}
	})
	return both.Wait()
}

// reply is a result of fs.ChangeStream.Recv.
type reply struct {
	fs.Changes
	err     error
	arrived time.Time
}

// replayAll replays the changes in the backlog, and between them the closes of the files.
func (p *Replayer) replayAll(ctx context.Context, backlog <-chan reply) error {
	q := &questions{ask: p.conn.FS.StillWriting, writers: map[fs.SessionID]*schedule{}, answers: make(chan answer)}
	defer q.running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for upto := p.replayed(); ; {
		var due <-chan time.Time
		if len(p.unclosed.files) > 0 {
			due = time.After(askDelayMin)
		}
		select {
		case c, ok := <-backlog:
			if !ok {
				return nil
			}
			if err := p.replayReply(ctx, &c, q); err != nil {
				return err
			}
			upto = c.Upto
		case a := <-q.answers:
			q.receive(a)
		case <-due:
		}
		if err := p.replayCloses(ctx, q, upto); err != nil {
			return err
		}
	}
}

func (p *Replayer) replayReply(ctx context.Context, c *reply, q *questions) error {
	if err := cmp.Or(c.err, ctx.Err()); err != nil {
		return err
	}
	if c.Missing {
		p.conn.Logger.Warn("inotify replay has lost changes of other mounts: there were too many, or nodes have failed")
	}
	for i := range c.List {
		if err := p.replay(ctx, &c.List[i], c.arrived); err != nil {
			return err
		}
		if p.unclosed.files[c.List[i].Ino] != nil {
			q.hurry(c.List[i].Session)
		}
		p.setReplayed(c.List[i].Position)
	}
	p.setReplayed(c.Upto)
	return nil
}

// replay replays a change.
func (p *Replayer) replay(ctx context.Context, c *fs.Change, arrived time.Time) error {
	p.unclosed.follow(c)
	if c.Session == p.conn.FS.Session() {
		return nil
	}
	if p.scanWatches(ctx, arrived); ctx.Err() != nil { // the next process replays the change
		return ctx.Err()
	}
	if !p.unclosed.note(c, p.watched) {
		p.conn.Logger.Warn("inotify replay will miss the close of a file: other mounts have too many open", "path", c.Path)
	}
	_, err := p.replayCalls(ctx, plan(c, p.watched, p.conn.NodeOf))
	return err
}

// replayCalls has the helper make calls. One that fails is not an error: the file may have changed again in
// the meantime.
func (p *Replayer) replayCalls(ctx context.Context, calls []mounthelper.Call) (anyRefused bool, err error) {
	for _, x := range calls {
		if x.FakesName() && (p.wouldUnmount(ctx, x.Dir, x.Name) || p.wouldUnmount(ctx, x.ToDir, x.ToName)) {
			continue
		}
		refused, err := p.call(ctx, &x)
		if err != nil {
			return false, fmt.Errorf("call the inotify helper: %w", err)
		}
		if refused != "" {
			anyRefused = true
			p.conn.Logger.Debug("a change was not replayed", "call", x.Kind, "name", x.Name, "err", refused)
		}
	}
	return anyRefused, nil
}

// wouldUnmount reports whether a name exists, and leads to a mount point. A replay would show the kernel
// another inode there. dir is a node id, or 0.
func (p *Replayer) wouldUnmount(ctx context.Context, dir uint64, name string) bool {
	if dir == 0 || !p.conn.LeadsToMount(p.conn.InoOf(dir), name) {
		return false
	}
	_, err := p.conn.FS.Lookup(ctx, p.conn.InoOf(dir), name)
	return !errors.Is(err, fs.ErrNotExist)
}

// call lets the helper make one call. For the removal of a name, the kernel may have cached
// (correctly) that the name no longer exists, and refuse the call itself. Then call invalidates the
// cached name and tries again.
func (p *Replayer) call(ctx context.Context, x *mounthelper.Call) (refused string, err error) {
	if p.helper == nil {
		if p.helper, err = mounthelper.Start(ctx, p.command(), p.hello); err != nil {
			return "", err
		}
		p.recordHelper()
		p.handler.helper.Store(p.helper.Pid())
	}
	for range 2 {
		p.handler.begin(x)
		refused, err = p.helper.Ask(x)
		if asked := p.handler.end(); err != nil || refused == "" || asked {
			break
		}
		if !p.conn.CachesNames() || p.conn.Device.ExpireEntry(x.Dir, x.Name) != nil {
			break
		}
	}
	return refused, err
}

// drop ends the helper. It clears the process id first, because the id may be reused.
func (p *Replayer) drop() {
	if p.helper != nil {
		p.handler.helper.Store(0)
		p.helper.End()
		p.conn.FS.Ledger().Helpers.Remove(p.record)
		p.helper, p.record = nil, nil
	}
}

// watchedInodes returns the inodes of a file system that any process watches by inotify(7). dev is
// its device number as in /proc; see kernelDev. It leaves out processes that this one may not
// inspect.
func watchedInodes(proc string, dev uint64) map[fs.Ino]bool {
	watched := map[fs.Ino]bool{}
	links, err := filepath.Glob(proc + "/[0-9]*/fd/*")
	if err != nil {
		return watched // impossible: the pattern is valid
	}
	for _, link := range links {
		if to, err := os.Readlink(link); err != nil || to != "anon_inode:inotify" {
			continue
		}
		info, err := os.ReadFile(filepath.Join(filepath.Dir(filepath.Dir(link)), "fdinfo", filepath.Base(link)))
		if err == nil {
			readWatches(info, dev, watched)
		}
	}
	return watched
}

// readWatches adds the watches that a file of /proc/PID/fdinfo lists.
func readWatches(info []byte, dev uint64, watched map[fs.Ino]bool) {
	for line := range strings.Lines(string(info)) {
		var wd, ino, sdev uint64
		_, err := fmt.Sscanf(line, "inotify wd:%x ino:%x sdev:%x", &wd, &ino, &sdev)
		if err == nil && ino != 0 && sdev == dev {
			watched[fs.Ino(ino)] = true
		}
	}
}
