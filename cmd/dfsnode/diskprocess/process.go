package diskprocess

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"strings"
	"sync"
	"time"

	"dfs/blob"
	"dfs/blob/blobrpc"
	"dfs/cluster/directcall"
	"dfs/fs"
)

// Process is a running process with the store on one disk. It implements disks.Store.
type Process struct {
	*blobrpc.Client
	cfg   Config
	log   *slog.Logger
	calls *directcall.Client
	pipe  *pipe
	child *os.Process
	stdin *os.File

	reads, writes budget // apart, so that reads do not wait for syncs

	opened chan struct{} // closed when the store is open
	gone   chan struct{} // closed when the process does not exist any more
	failed chan error    // receives the reason

	ended context.Context // is cancelled when the process has ended, or was given up
	end   context.CancelFunc

	mu      sync.Mutex
	heard   time.Time // when the last report arrived
	usage   blob.Usage
	cluster string // the id in the store; empty: none yet
	device  uint64
	class   string
	sync    time.Duration
	crash   string // the first line that the process has written about its crash
}

// Start starts a process and waits until it has opened its store.
func Start(ctx context.Context, cfg Config, log *slog.Logger) (*Process, error) {
	p := &Process{cfg: cfg, log: log.With("disk", cfg.Path), opened: make(chan struct{}),
		gone: make(chan struct{}), failed: make(chan error, 1), heard: time.Now(),
		reads: newBudget(cfg.MemoryBytes), writes: newBudget(cfg.MemoryBytes)}
	p.ended, p.end = context.WithCancel(context.Background())
	if err := p.start(); err != nil {
		return nil, fmt.Errorf("start the process for disk %s: %w", cfg.Path, err)
	}
	select {
	case <-p.opened:
		return p, nil
	case <-p.ended.Done():
		return nil, errors.Join(<-p.failed, p.Close())
	case <-ctx.Done():
		return nil, errors.Join(context.Cause(ctx), p.Close())
	}
}

func (p *Process) start() error {
	ours, theirs, err := socketPair()
	if err != nil {
		return err
	}
	p.pipe = &pipe{conn: ours}
	p.calls = directcall.NewClient(directcall.ClientConfig{Dial: p.pipe.dial, ReplyMax: blobrpc.MessageBytesMax, Log: p.log})
	p.Client = blobrpc.NewClient(endingConn{p.calls, p.ended}, p.cfg.Node)

	cmd := exec.Command("/proc/self/exe")
	cmd.Args = []string{"dfsnode: " + p.cfg.Path}
	cmd.Env = append(os.Environ(), requested+"=1", "GOTRACEBACK=single", "NOTIFY_SOCKET=")
	cmd.ExtraFiles = []*os.File{theirs}
	stdin, toChild, err1 := os.Pipe()
	stdout, fromChild, err2 := os.Pipe()
	stderr, logs, err3 := os.Pipe()
	if err := errors.Join(err1, err2, err3); err != nil {
		return errors.Join(err, theirs.Close(), ours.Close())
	}
	cmd.Stdin, cmd.Stdout, cmd.Stderr = stdin, fromChild, logs
	err = cmd.Start()
	err = errors.Join(err, stdin.Close(), fromChild.Close(), logs.Close(), theirs.Close())
	if err != nil {
		return errors.Join(err, toChild.Close(), stdout.Close(), stderr.Close(), ours.Close())
	}
	p.stdin, p.child = toChild, cmd.Process
	logged := make(chan struct{})
	go func() {
		defer close(logged)
		p.relay(stderr)
	}()
	reports := make(chan report)
	go func() {
		defer close(reports)
		p.receive(stdout, reports)
	}()
	go func() {
		err := p.watch(reports, logged)
		p.failed <- err
		p.end()
		_ = p.child.Kill() // it may have ended, or hang in the disk until that responds
		_ = cmd.Wait()     // the reason is known
		close(p.gone)
	}()
	return p.send(&sentConfig{p.cfg, []byte(p.cfg.Path), []byte(p.cfg.Apart)})
}

// sentConfig is a Config on its way to the process. A JSON string cannot hold a path that is not UTF-8.
type sentConfig struct {
	Config
	RawPath, RawApart []byte
}

func (p *Process) send(message any) error {
	line, err := json.Marshal(message)
	if err == nil {
		_, err = p.stdin.Write(append(line, '\n'))
	}
	return err
}

// receive passes on the reports of the process until it ends.
func (p *Process) receive(from *os.File, to chan<- report) {
	defer func() { _ = from.Close() }() // it was only read
	in := json.NewDecoder(from)
	for {
		var r report
		if in.Decode(&r) != nil {
			return
		}
		to <- r
	}
}

// watch handles the reports. It returns why the process has ended, or that it hangs.
func (p *Process) watch(reports <-chan report, logged <-chan struct{}) error {
	silence := time.NewTimer(hangMax)
	defer silence.Stop()
	var reason error
	for {
		select {
		case r, ok := <-reports:
			switch {
			case !ok && reason != nil:
				return reason
			case !ok:
				<-logged
				return p.crashError()
			case r.Error != "":
				reason = &processError{r.Error, fs.FromCode(r.Code)}
			}
			silence.Reset(hangMax)
			p.heardFrom(&r)
		case <-silence.C:
			go func() { // receive must not block
				for range reports {
				}
			}()
			return &processError{fmt.Sprintf("the disk has not answered for %s", hangMax), fs.ErrUnavailable}
		}
	}
}

func (p *Process) heardFrom(r *report) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.heard = time.Now()
	if r.Usage == nil {
		return
	}
	p.usage, p.cluster, p.device, p.class, p.sync = *r.Usage, r.Cluster, r.Device, r.Class, r.Sync
	select {
	case <-p.opened:
	default:
		close(p.opened)
	}
}

// processError says why a process has ended. The text does not contain that of the code, which is
// about nodes.
type processError struct {
	text string
	code error
}

func (e *processError) Error() string { return e.text }
func (e *processError) Unwrap() error { return e.code }

func (p *Process) crashError() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.crash == "" {
		return &processError{"its process was killed", fs.ErrUnavailable}
	}
	return &processError{"its process has crashed: " + p.crash, fs.ErrUnavailable}
}

const crashLines = 60

// relay passes on the log of the process. If the process crashes, it logs the stack as one message.
func (p *Process) relay(from *os.File) {
	defer func() { _ = from.Close() }() // it was only read
	in := bufio.NewReader(from)
	var crash []string
	for {
		line, err := in.ReadString('\n')
		if text := strings.TrimSpace(line); text != "" && !p.logLine(text) && len(crash) < crashLines {
			crash = append(crash, text)
		}
		if err != nil {
			break
		}
	}
	if len(crash) == 0 {
		return
	}
	p.log.Log(context.Background(), p.levelFor(slog.LevelError), "the process for a disk has crashed",
		"output", strings.Join(crash, "\n"))
	p.mu.Lock()
	defer p.mu.Unlock()
	p.crash = crash[0]
}

// logLine logs a line that is a log message, and returns false for others.
func (p *Process) logLine(line string) bool {
	var fields map[string]any
	if json.Unmarshal([]byte(line), &fields) != nil {
		return false
	}
	var level slog.Level
	name, _ := fields[slog.LevelKey].(string)
	text, _ := fields[slog.MessageKey].(string)
	if level.UnmarshalText([]byte(name)) != nil {
		return false
	}
	var attrs []slog.Attr
	for key, value := range fields {
		if key != slog.LevelKey && key != slog.MessageKey && key != slog.TimeKey {
			attrs = append(attrs, slog.Any(key, value))
		}
	}
	p.log.LogAttrs(context.Background(), p.levelFor(level), text, attrs...)
	return true
}

// levelFor counts a message against Config.StartLog while the store is not open. It returns level, or
// the debug level above the limit.
func (p *Process) levelFor(level slog.Level) slog.Level {
	select {
	case <-p.opened:
	default:
		if level > slog.LevelDebug && p.cfg.StartLog != nil && !p.cfg.StartLog.Allow() {
			return slog.LevelDebug
		}
	}
	return level
}

// Failed implements disks.Store.
func (p *Process) Failed() <-chan error { return p.failed }

// Hangs implements disks.Store.
func (p *Process) Hangs() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return time.Since(p.heard) > hangsAfter
}

// Usage implements blob.Store. The result is up to a second old, or older if the disk hangs.
func (p *Process) Usage(context.Context) (blob.Usage, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.usage, nil
}

// Device returns the device number of the store's filesystem; see disks.Store.
func (p *Process) Device() uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.device
}

// Class returns the class of the store's disk, as the kernel tells it.
func (p *Process) Class() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.class
}

// SyncTime returns the value for fs.DiskStatus.SyncTime.
func (p *Process) SyncTime() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.sync
}

// SetCluster implements disks.Store. If the disk belongs to another cluster, it returns when the
// process has ended.
func (p *Process) SetCluster(id string) error {
	p.mu.Lock()
	own := p.cluster
	p.mu.Unlock()
	err := p.send(&command{Cluster: id})
	if own == "" || own == id {
		return err
	}
	<-p.ended.Done()
	return &processError{fmt.Sprintf("it has the file data of cluster %s, not of this one (%s)", own, id), fs.ErrWrongCluster}
}

// Close makes the process close its store and end. If that takes too long, the process is killed. If
// it still exists then, the error tells disks.Set when it ends.
func (p *Process) Close() error {
	err := p.stdin.Close()
	if !p.endsWithin(closeMax) {
		_ = p.child.Kill() // it may have ended just now
		err = fmt.Errorf("disk %s was not closed within %s: %w", p.cfg.Path, closeMax, fs.ErrTimeout)
		if !p.endsWithin(killMax) {
			err = lingeringError{p.gone}
		}
	}
	p.calls.Close()
	return errors.Join(err, p.pipe.conn.Close())
}

func (p *Process) endsWithin(limit time.Duration) bool {
	select {
	case <-p.gone:
		return true
	case <-time.After(limit):
		return false
	}
}

// lingeringError says that a killed process has not ended. Linux cannot end one that waits for a disk.
type lingeringError struct{ gone <-chan struct{} }

func (lingeringError) Error() string            { return "its process still waits for the disk" }
func (lingeringError) Unwrap() error            { return fs.ErrTimeout }
func (e lingeringError) Ended() <-chan struct{} { return e.gone }
