package fusefs

import (
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"os/exec"
	"sync"
	"sync/atomic"
	"time"

	"dfs/fs"

	"golang.org/x/sys/unix"
)

const (
	// watchScanInterval is how often the inotify watches of this machine are listed.
	watchScanInterval = time.Second
	// helperTimeout bounds one call of the helper. After that the helper is killed, and a new one
	// started.
	helperTimeout = 20 * time.Second
	// retryDelay is the time between two attempts to start a helper or to open the stream of
	// changes.
	retryDelay = 2 * time.Second
)

// InotifyReplay configures inotify replay.
type InotifyReplay struct {
	Watcher fs.Watcher // reports the changes of other mounts
}

// replayer makes inotify(7) work for changes by other mounts. The kernel generates inotify events
// only for system calls on this machine. So the replayer lets a helper process repeat each remote
// change as a system call on this mount. replayFront answers these calls without changing anything,
// and the kernel notifies the watching programs. See DESIGN.md, "Inotify replay".
type replayer struct {
	cfg     InotifyReplay
	command func() *exec.Cmd // see Config.Helper
	front   *replayFront
	logger  *slog.Logger

	watched atomic.Pointer[map[fs.Ino]bool] // inodes with inotify watches
	some    chan struct{}                   // signals that there are watches
	hello   helperHello
	helper  *helperProcess // nil: none is running

	ctx    context.Context // ends with the mount
	cancel context.CancelFunc
	loops  sync.WaitGroup
}

func newReplayer(cfg InotifyReplay, command func() *exec.Cmd, front *replayFront, logger *slog.Logger) *replayer {
	e := &replayer{cfg: cfg, command: command, front: front, logger: logger, some: make(chan struct{}, 1)}
	e.watched.Store(&map[fs.Ino]bool{})
	e.ctx, e.cancel = context.WithCancel(context.Background())
	return e
}

// start starts the replay. The mount must be in service.
func (e *replayer) start(dir string) error {
	var st unix.Stat_t
	if err := unix.Stat(dir, &st); err != nil {
		return fmt.Errorf("stat %s: %w", dir, err)
	}
	e.hello = helperHello{Mount: dir, Dev: st.Dev, Generation: e.front.front.generation}
	e.loops.Go(func() { e.scanWatches(e.ctx, kernelDev(st.Dev)) })
	e.loops.Go(func() { e.run(e.ctx) })
	return nil
}

// kernelDev converts a device number to the encoding that the kernel uses in /proc.
func kernelDev(dev uint64) uint64 { return uint64(unix.Major(dev))<<20 | uint64(unix.Minor(dev)) }

// close ends the replay, and waits for its goroutines. It may be called twice.
func (e *replayer) close() {
	e.cancel()
	e.loops.Wait()
}

// scanWatches updates e.watched periodically. A watch that has ended stays in it for one more scan:
// to replay a change too many does no harm.
func (e *replayer) scanWatches(ctx context.Context, dev uint64) {
	tick := time.NewTicker(watchScanInterval)
	defer tick.Stop()
	var before map[fs.Ino]bool
	for {
		found := watchedInodes("/proc", dev)
		watched := maps.Clone(found)
		maps.Copy(watched, before)
		before = found
		e.watched.Store(&watched)
		if len(watched) > 0 {
			select {
			case e.some <- struct{}{}:
			default:
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// run replays changes while there are inotify watches.
func (e *replayer) run(ctx context.Context) {
	defer e.drop()
	for {
		select {
		case <-e.some:
		case <-ctx.Done():
			return
		}
		if err := e.follow(ctx); err != nil && ctx.Err() == nil {
			e.logger.Warn("inotify replay is interrupted: programs may miss changes of other mounts; trying again", "err", err)
			select {
			case <-time.After(retryDelay):
			case <-ctx.Done():
			}
		}
		e.drop()
	}
}

// follow replays changes until there are no inotify watches any more, or until an error.
func (e *replayer) follow(ctx context.Context) (err error) {
	stream, err := e.cfg.Watcher.Watch(ctx, fs.WatchRequest{Ino: e.front.front.fs.Root()})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stream.Close()) }()
	for len(*e.watched.Load()) > 0 {
		c, err := stream.Recv(ctx)
		if err != nil {
			return err
		}
		if c.Missing {
			e.logger.Warn("inotify replay has lost changes of other mounts: there were too many, or nodes have failed")
		}
		for i := range c.List {
			if err := e.replay(ctx, &c.List[i]); err != nil {
				return err
			}
		}
	}
	return nil
}

// replay replays a change. A call that fails is not an error: the file may have changed again in
// the meantime.
func (e *replayer) replay(ctx context.Context, c *fs.Change) error {
	if c.Session == e.front.front.fs.Session() {
		return nil
	}
	for _, x := range plan(c, *e.watched.Load(), e.front.front.nodeOf) {
		refused, err := e.call(ctx, &x)
		if err != nil {
			return fmt.Errorf("call the inotify helper: %w", err)
		}
		if refused != "" {
			e.logger.Debug("a change was not replayed", "change", c.Kind, "path", c.Path, "err", refused)
		}
	}
	return nil
}

// call lets the helper make one call. For the removal of a name, the kernel may have cached
// (correctly) that the name no longer exists, and refuse the call itself. Then call invalidates the
// cached names and tries again.
func (e *replayer) call(ctx context.Context, x *helperCall) (refused string, err error) {
	if e.helper == nil {
		if e.helper, err = startHelper(ctx, e.command(), e.hello); err != nil {
			return "", err
		}
		e.front.helper.Store(uint32(e.helper.cmd.Process.Pid))
	}
	for range 2 {
		e.front.begin(x)
		refused, err = e.helper.ask(x)
		if asked := e.front.end(); err != nil || refused == "" || asked {
			break
		}
		if err := e.front.front.dev.incEpoch(); err != nil {
			break // without the epoch the kernel caches no names
		}
	}
	return refused, err
}

// drop ends the helper. It clears the process id first, because the id may be reused.
func (e *replayer) drop() {
	if e.helper != nil {
		e.front.helper.Store(0)
		e.helper.end()
		e.helper = nil
	}
}

// helperProcess is a running helper process; see RunHelper.
type helperProcess struct {
	cmd  *exec.Cmd
	in   io.WriteCloser
	to   *gob.Encoder
	from *gob.Decoder
	stop func() bool
}

// startHelper starts a helper that is killed when ctx ends.
func startHelper(ctx context.Context, cmd *exec.Cmd, hello helperHello) (*helperProcess, error) {
	in, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	p := &helperProcess{cmd: cmd, in: in, to: gob.NewEncoder(in), from: gob.NewDecoder(out)}
	p.stop = context.AfterFunc(ctx, p.kill)
	if _, err := p.ask(hello); err != nil {
		p.end()
		return nil, err
	}
	return p, nil
}

func (p *helperProcess) kill() { _ = p.cmd.Process.Kill() } // it may have ended already

// ask sends a helperCall or helperHello to the helper. refused is the error of the system call.
func (p *helperProcess) ask(what any) (refused string, err error) {
	late := time.AfterFunc(helperTimeout, p.kill)
	defer late.Stop()
	if err := p.to.Encode(what); err != nil {
		return "", err
	}
	var r helperReply
	err = p.from.Decode(&r)
	return r.Err, err
}

// end kills the process and waits for it.
func (p *helperProcess) end() {
	p.stop()
	p.kill()
	_ = p.in.Close() // the process has ended
	_ = p.cmd.Wait() // killed
}
