package mounts

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"dfs/fs/fusefs"
	"dfs/test/e2e/internal/agent"
	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
)

// stepPause separates the steps of the light activities, so that they leave the processor to the others.
const stepPause = 20 * time.Millisecond

// numberBytes is the length of each line in the test's files. Each line holds one number.
const numberBytes = 12

func numberLine(n int) string { return fmt.Sprintf("%0*d\n", numberBytes-1, n) }

// numberIn returns the number in a line, or -1.
func numberIn(line string) int {
	n, err := strconv.Atoi(strings.TrimSuffix(line, "\n"))
	if err != nil || len(line) != numberBytes {
		return -1
	}
	return n
}

func execute(argv ...string) error { return harness.Command{Argv: argv}.Exec().Failure() }

// untar unpacks an archive again and again. Only it runs dfs sync, which reports a loss once.
type untar struct {
	*proof
	runner *runner
	tree   string // local; tree.tar has its content
	copies int
	synced string // the last copy that dfs sync has acknowledged
}

func newUntar(p *proof, r *runner) activity {
	u := &untar{proof: p, runner: r, tree: filepath.Join(p.t.TempDir(), "tree")}
	rig.MakeTree(p.t, u.tree, 40)
	harness.Run(p.t, "tar", "-C", filepath.Dir(u.tree), "-cf", u.tree+".tar", "tree")
	return u
}

func (u *untar) step() error {
	u.copies++
	name, began := fmt.Sprint("copy", u.copies), time.Now()
	if err := execute("tar", "-xf", u.tree+".tar", "--transform=s/^tree/"+name+"/", "-C", u.a.path(".")); err != nil {
		return errors.Join(err, u.a.trySync())
	}
	u.runner.paused(time.Since(began)) // of the whole archive
	reported := u.a.trySync()
	if err := u.compare(name); err != nil {
		return u.explain(err, reported)
	}
	if err := cmp.Or(reported, u.finish()); err != nil {
		return err
	}
	old := u.synced
	if u.synced = name; old == "" {
		return nil
	}
	return execute("rm", "-r", u.a.path(old))
}

// explain judges a copy that is damaged although tar has succeeded. reported is the result of dfs sync.
func (u *untar) explain(damage, reported error) error {
	if reported == nil {
		return breachf("dfs sync has succeeded, but: %w", damage)
	}
	a := &caller{place: place{Side: u.a.Side}}
	if status := a.call(agent.Request{Do: "read", Path: ".dfs/status"}); !strings.Contains(status, fusefs.LostPrefix) {
		return breachf("the status shows no loss: %w\n%s", errors.Join(a.err, damage), status)
	}
	return reported
}

func (u *untar) compare(name string) error {
	return execute("diff", "-rq", "--no-dereference", "-x", "fifo", u.tree, u.b.path(name))
}

func (u *untar) finish() error {
	if u.synced == "" {
		return nil
	}
	if err := u.compare(u.synced); err != nil {
		return breachf("a synced copy has changed: %w", err)
	}
	return nil
}

// followedLog appends numbered lines to a file, which tail -F follows on both mounts.
type followedLog struct {
	*proof
	runner        *runner
	ours, theirs  *harness.Process
	open          bool
	lines, synced int
}

func newFollowedLog(p *proof, r *runner) activity {
	p.b.write("log", "")
	p.b.sync()
	follow := func(name string, on place) *harness.Process {
		return p.cluster.StartProgram(name, "tail", "-F", "-n", "+1", "-s", "0.2", on.path("log"))
	}
	return &followedLog{proof: p, runner: r, ours: follow("tail-a", p.a), theirs: follow("tail-b", p.b)}
}

func (l *followedLog) step() error {
	a, b := l.callers(l.runner)
	size := func(c *caller) (bytes int) {
		_, _ = fmt.Sscan(c.call(agent.Request{Do: "stat", Path: "log"}), &bytes) // fails if the call has
		return bytes
	}
	if !l.open {
		bytes := size(a)
		a.call(agent.Request{Do: "open", Path: "log", To: "log", Flags: unix.O_WRONLY | unix.O_APPEND})
		if a.err != nil {
			return a.err
		}
		// An append that has failed may have happened.
		if bytes%numberBytes != 0 || bytes < l.synced*numberBytes || bytes > (l.lines+1)*numberBytes {
			return breachf("the log has %d bytes; %d lines were written, and %d synced", bytes, l.lines, l.synced)
		}
		l.open, l.lines = true, bytes/numberBytes
	}
	for range 5 {
		time.Sleep(stepPause)
		if a.call(agent.Request{Do: "put", Handle: "log", Data: []byte(numberLine(l.lines + 1))}); a.err == nil {
			l.lines++
		}
	}
	if a.call(fsyncOf("log")); a.err != nil {
		a.drop(closeOf("log"))
		l.open = false
		return a.err
	}
	l.synced = l.lines
	if bytes := size(b); b.err == nil && bytes != l.lines*numberBytes {
		return breachf("fsync has succeeded after %d lines, but the log has %d bytes", l.lines, bytes)
	}
	return b.err
}

func (l *followedLog) finish() error {
	return errors.Join(l.printed(l.theirs), l.printed(l.ours))
}

// printed checks that tail has printed every line once.
func (l *followedLog) printed(tail *harness.Process) error {
	for deadline := time.Now().Add(agent.WaitMax); tail.Tail(1)+"\n" != numberLine(l.lines); time.Sleep(stepPause) {
		if time.Now().After(deadline) {
			return fmt.Errorf("the log has %d lines, but the output of tail ends with\n%s", l.lines, tail.Tail(5))
		}
	}
	last := 0
	for line := range strings.Lines(tail.Output()) {
		if numberIn(line) != last+1 {
			return fmt.Errorf("after line %d, tail has printed %q", last, line)
		}
		last++
	}
	return nil
}

// mappedFile stores a number in each page of a mapping, and lets the other mount change it.
type mappedFile struct {
	*proof
	runner       *runner
	mapped       bool
	last, synced int
}

const (
	mappedPages = 8
	mappedBytes = mappedPages * 4096
)

func newMappedFile(p *proof, r *runner) activity {
	page := numberLine(0) + strings.Repeat(" ", 4096-numberBytes)
	p.b.write("mapped", strings.Repeat(page, mappedPages))
	p.b.sync()
	p.b.open("mapped", "mapped", unix.O_RDWR)
	return &mappedFile{proof: p, runner: r}
}

func (m *mappedFile) step() error {
	a, b := m.callers(m.runner)
	if !m.mapped {
		if a.call(agent.Request{Do: "open", Path: "mapped", To: "mapped", Flags: unix.O_RDWR}); a.err != nil {
			return a.err
		}
		// After data is lost, every close fails until the mount has reported the loss to an fsync.
		// A failed msync may not count, because the kernel can return its own error.
		a.call(agent.Request{Do: "fsync", Handle: "mapped"})
		a.call(agent.Request{Do: "mmap", Handle: "mapped", To: "mapped", Len: mappedBytes, Flags: 1})
		m.mapped = a.err == nil
		if a.drop(closeOf("mapped")); !m.mapped {
			return a.err
		}
	}
	err := m.use(a, b)
	if err != nil {
		a.drop(agent.Request{Do: "munmap", Handle: "mapped"})
		m.mapped = false
	}
	return err
}

func (m *mappedFile) use(a, b *caller) error {
	if err := m.check(a, peekOf("mapped", 0, mappedBytes)); err != nil {
		return err
	}
	m.last++
	for page := range int64(mappedPages) {
		a.call(pokeOf("mapped", page*4096, numberLine(m.last)))
	}
	time.Sleep(stepPause)
	if a.call(agent.Request{Do: "msync", Handle: "mapped"}); a.err != nil {
		return a.err
	}
	m.synced = m.last
	if err := m.finish(); err != nil {
		return err
	}
	m.last++
	m.synced++
	for page := range int64(mappedPages) {
		b.call(pwriteOf("mapped", page*4096, numberLine(m.last)))
	}
	time.Sleep(stepPause)
	return b.err
}

// check checks that each page has the last number that was synced, or a later one.
func (m *mappedFile) check(c *caller, read agent.Request) error {
	content := c.call(read)
	if c.err != nil {
		return c.err
	}
	for page := range mappedPages {
		if n := numberIn(content[min(page*4096, len(content)):min(page*4096+numberBytes, len(content))]); n < m.synced || n > m.last {
			return breachf("page %d in %s has %d; %d was synced, and %d stored", page, c.Dir, n, m.synced, m.last)
		}
	}
	return nil
}

func (m *mappedFile) finish() error {
	_, b := m.callers(m.runner)
	return m.check(b, preadOf("mapped"))
}

// contendedLock is a lock that guards a counter. Mount a holds it for half of the time, and mount b
// waits for it meanwhile.
type contendedLock struct {
	*proof
	runner       *runner
	ours, theirs lockKind
	counted      int // the last value that fsync has acknowledged
}

// turn is one increment of the counter.
type turn struct {
	found   int       // the value before
	locked  time.Time // after the lock was granted
	writing time.Time // before the write; zero unless that has succeeded, which proves that the lock was held
	err     error
}

func newContendedLock(ours, theirs lockKind) func(*proof, *runner) activity {
	return func(p *proof, r *runner) activity {
		p.b.write(r.name, numberLine(0))
		p.b.sync()
		return &contendedLock{proof: p, runner: r, ours: ours, theirs: theirs}
	}
}

func (l *contendedLock) step() error {
	const think = 4 * stepPause
	a, b := l.callers(l.runner)
	var theirs turn
	var waiter sync.WaitGroup
	ours := l.count(a, l.ours, func() {
		waiter.Go(func() { theirs = l.count(b, l.theirs, func() {}) })
		time.Sleep(think)
	})
	waiter.Wait()
	switch {
	case theirs.locked.IsZero() || theirs.err != nil:
		return errors.Join(ours.err, theirs.err)
	case theirs.locked.Before(ours.writing):
		return breachf("both mounts have held the lock")
	case ours.found != l.counted:
		return breachf("mount a has read %d, want %d", ours.found, l.counted)
	case theirs.found != l.counted+1 && (ours.err == nil || theirs.found != l.counted):
		return breachf("mount b has read %d after mount a has incremented %d: %v", theirs.found, l.counted, ours.err)
	}
	l.counted = theirs.found + 1
	time.Sleep(think)
	return ours.err
}

// count increments the counter under the lock, and calls meanwhile between its read and its write.
func (l *contendedLock) count(c *caller, k lockKind, meanwhile func()) (t turn) {
	name := l.runner.name
	if c.call(agent.Request{Do: "open", Path: name, To: name, Flags: unix.O_RDWR}); c.err != nil {
		return turn{err: c.err}
	}
	defer func() {
		c.drop(closeOf(name))
		t.err = c.err
	}()
	c.call(k.wait(name))
	t.locked = time.Now()
	if t.found = numberIn(c.call(preadOf(name))); c.err != nil {
		return t
	}
	meanwhile()
	writing := time.Now()
	if c.call(pwriteOf(name, 0, numberLine(t.found+1))); c.err == nil {
		t.writing = writing
	}
	c.call(fsyncOf(name))
	return t
}

func (l *contendedLock) finish() error {
	_, b := l.callers(l.runner)
	if n := numberIn(b.call(agent.Request{Do: "read", Path: l.runner.name})); b.err == nil && n != l.counted {
		return fmt.Errorf("the counter is %d, want %d", n, l.counted)
	}
	return b.err
}
