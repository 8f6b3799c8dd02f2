package diskprocess

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
	"golang.org/x/time/rate"

	"dfs/blob"
	"dfs/blob/blobrpc"
	"dfs/blob/blobtest"
	"dfs/fs"
	"dfs/test/loopdisk"
	"dfs/test/must"
	"dfs/test/size"
	"dfs/test/tier"
)

// The processes are started from the program of this test.
func TestMain(m *testing.M) {
	if Requested() {
		os.Exit(Main())
	}
	os.Exit(m.Run())
}

// newDisk mounts a disk that is as large as a store needs.
func newDisk(t testing.TB) string {
	t.Helper()
	return loopdisk.New(t, "ext4", 8<<30)
}

func start(t testing.TB, cfg Config) (*Process, error) {
	t.Helper()
	if cfg.Node, cfg.Apart = "n1", "/"; cfg.Path == "" {
		cfg.Path = newDisk(t)
	}
	p, err := Start(t.Context(), cfg, slog.New(slog.DiscardHandler))
	if err == nil {
		t.Cleanup(func() { _ = p.Close() })
	}
	return p, err
}

func mustStart(t testing.TB, cfg Config) *Process {
	t.Helper()
	p, err := start(t, cfg)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func stage(t *testing.T, p *Process, id uint64) error {
	_, err := p.Stage(t.Context(), blobtest.Tx(1, 1), blob.New(blobtest.ID(1, id), blobtest.Bytes(1<<20, id)))
	return err
}

func TestProcess_KeepsBlobsWhenItIsKilledAndStartedAgain(t *testing.T) {
	p := mustStart(t, Config{Create: true})
	if err := stage(t, p, 1); err != nil {
		t.Fatal(err)
	}
	if err := p.child.Kill(); err != nil {
		t.Fatal(err)
	}
	if err := <-p.Failed(); !errors.Is(err, fs.ErrUnavailable) || !strings.Contains(err.Error(), "killed") {
		t.Errorf("after the process was killed: %v", err)
	}
	p = mustStart(t, Config{Path: p.cfg.Path})
	if list, err := p.Staged(t.Context()); err != nil || len(list) != 1 || list[0].ID != blobtest.ID(1, 1) {
		t.Errorf("staged: %v, %v", list, err)
	}
	if err := p.Close(); err != nil {
		t.Errorf("close: %v", err)
	}
}

func TestCrash_IsExplained(t *testing.T) {
	p := mustStart(t, Config{Create: true})
	if err := p.child.Signal(syscall.SIGBUS); err != nil {
		t.Fatal(err)
	}
	if err := <-p.Failed(); !strings.Contains(err.Error(), "SIGBUS") {
		t.Errorf("the reason of a crash is: %v", err)
	}
}

func TestKeys_EncryptTheDisk(t *testing.T) {
	p := mustStart(t, Config{Create: true, Keys: [][]byte{make([]byte, 32)}})
	if err := errors.Join(stage(t, p, 1), p.Close()); err != nil {
		t.Fatal(err)
	}
	if _, err := start(t, Config{Path: p.cfg.Path}); !errors.Is(err, fs.ErrPermission) {
		t.Errorf("open an encrypted disk without its keys: %v", err)
	}
}

// The disk is gone while blobs are written. Badger accesses its mapped files, which ends the process,
// and not that of the test.
func TestPulledDisk_EndsOnlyTheProcess(t *testing.T) {
	p := mustStart(t, Config{Create: true})
	for id := range uint64(10) {
		if err := stage(t, p, id+1); err != nil {
			t.Fatal(err)
		}
	}
	shutDown(t, p.cfg.Path)
	for id, err := uint64(100), error(nil); err == nil; id++ {
		err = stage(t, p, id)
	}
	select {
	case err := <-p.Failed():
		t.Logf("the reason is: %v", err)
	case <-time.After(time.Minute):
		t.Fatal("the store has not failed within a minute")
	}
	if _, err := start(t, Config{Path: p.cfg.Path}); err == nil {
		t.Error("the store can be opened without its disk")
	}
}

// shutDown makes every access to a filesystem fail (FS_IOC_SHUTDOWN in linux/fs.h).
func shutDown(t *testing.T, dir string) {
	t.Helper()
	f, err := os.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close() // nothing was written
	if err := unix.IoctlSetPointerInt(int(f.Fd()), 0x8004587d, 2); err != nil {
		t.Skipf("this filesystem cannot be shut down: %v", err)
	}
}

func TestStoppedProcess_Hangs(t *testing.T) {
	tier.Slow.Test(t)
	p := mustStart(t, Config{Create: true})
	if p.Hangs() {
		t.Error("a new process hangs")
	}
	if err := p.child.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	for end := time.Now().Add(time.Minute); !p.Hangs(); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("nobody notices that the process hangs")
		}
	}
}

func TestNoStore_IsCreatedInTheWrongPlace(t *testing.T) {
	disk := newDisk(t)
	if _, err := start(t, Config{Path: disk}); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a disk without a store: %v", err)
	}
	if _, err := start(t, Config{Path: "/", Create: true}); !errors.Is(err, fs.ErrInvalid) {
		t.Errorf("an empty mount point: %v", err)
	}
	if list, err := os.ReadDir(disk); err != nil || len(list) != 1 {
		t.Errorf("the disk has %v, %v; want lost+found", list, err)
	}
}

func TestStoreThatClosesSlowly_EndsBeforeTheNodeGivesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, began := &server{log: slog.New(slog.DiscardHandler)}, time.Now()
		err := s.closeOrLeave(func() error { <-t.Context().Done(); return nil })
		if err != nil || time.Since(began) >= closeMax {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}

func TestFullDisk_RefusesChangesAndKeepsItsProcess(t *testing.T) {
	disk := t.TempDir()
	if err := unix.Mount("none", disk, "tmpfs", 0, "size=128m"); err != nil {
		t.Skipf("mounting a disk needs root: %v", err)
	}
	t.Cleanup(func() { _ = unix.Unmount(disk, unix.MNT_DETACH) })
	fillAndEmpty(t, disk)
}

func TestFullDisk_KeepsItsProcessOnEachFilesystem(t *testing.T) {
	tier.Slow.Test(t)
	loopdisk.OnEach(t, 128<<20, fillAndEmpty)
}

func fillAndEmpty(t *testing.T, disk string) {
	p := mustStart(t, Config{Path: disk, Create: true, ReserveBytes: 64 << 20})
	ids, filler := []fs.BlobID{blobtest.ID(1, 1)}, filepath.Join(disk, "filler")
	must.Succeed(t, stage(t, p, 1))
	if err := os.WriteFile(filler, make([]byte, 256<<20), 0o600); !errors.Is(err, unix.ENOSPC) {
		t.Fatal(err)
	}
	if err := p.Commit(t.Context(), ids); !errors.Is(err, fs.ErrNoSpace) {
		t.Errorf("a write to the full disk: %v", err)
	}
	must.Succeed(t, os.Remove(filler), p.Commit(t.Context(), ids))
}

func TestStartLog_LimitsTheMessagesOfFailingAttempts(t *testing.T) {
	p := &Process{cfg: Config{StartLog: rate.NewLimiter(0, 1)}, opened: make(chan struct{})}
	first, second := p.levelFor(slog.LevelError), p.levelFor(slog.LevelError)
	close(p.opened)
	if open := p.levelFor(slog.LevelError); first != slog.LevelError || second != slog.LevelDebug || open != slog.LevelError {
		t.Errorf("the levels are %v, %v, and with an open store %v", first, second, open)
	}
}

// The data directory is on a disk of its own.
func TestNewStoreOnTheSystemDisk_NeedsItsDirectory(t *testing.T) {
	const elsewhere = "/proc"
	system := t.TempDir()
	s := &server{cfg: Config{Path: filepath.Join(system, "mnt"), Create: true, Apart: elsewhere}}
	must.Succeed(t, os.Mkdir(s.cfg.Path, 0o700), s.checkPlace(elsewhere))
	if err := s.checkPlace(system); !errors.Is(err, fs.ErrInvalid) || !strings.Contains(err.Error(), "not mounted") {
		t.Errorf("an empty mount point: %v", err)
	}
	must.Succeed(t, os.Mkdir(s.dir(), 0o700), s.checkPlace(system))
}

func TestProcess_KnowsItsFilesystem(t *testing.T) {
	p := mustStart(t, Config{Create: true})
	if want := must.Get(DeviceOf(p.cfg.Path)); p.Device() != want {
		t.Errorf("the device is %d, want %d", p.Device(), want)
	}
}

func TestManyWriters_LeaveTheProcessWithinItsMemory(t *testing.T) {
	p := mustStart(t, Config{Create: true, MemoryBytes: 128 << 20})
	data := blobtest.Bytes(fs.BlobMax, 1)
	var writers errgroup.Group
	for id := range uint64(blobrpc.ConcurrentCalls) {
		b := blob.New(blobtest.ID(1, id+1), data)
		writers.Go(func() error { _, err := p.Stage(t.Context(), blobtest.Tx(1, 1), b); return err })
	}
	must.Succeed(t, writers.Wait())
	if mib := size.OfProcess(t, p.child.Pid, "status", "RssAnon") / 1024; mib > 128 {
		t.Errorf("the process has %.0f MiB", mib)
	}
}

func TestCall_EndsWhenItsProcessIsGivenUp(t *testing.T) {
	p := mustStart(t, Config{Create: true})
	must.Succeed(t, p.child.Signal(syscall.SIGSTOP))
	defer func() { must.Succeed(t, p.child.Kill()) }()
	must.Succeed(t, unix.Waitid(unix.P_PID, p.child.Pid, &unix.Siginfo{}, unix.WSTOPPED|unix.WNOWAIT, nil))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	time.AfterFunc(10*time.Millisecond, p.end) // as after hangMax, if the process cannot be killed
	if _, err := p.List(ctx, fs.BlobID{}, 1); !errors.Is(err, fs.ErrUnavailable) || ctx.Err() != nil {
		t.Errorf("got %v, and the caller's context has %v", err, ctx.Err())
	}
}
