package delivery

import (
	"bytes"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"dfs/cmd/internal/diagnosis"
	"dfs/cmd/internal/rescue"
	"dfs/fs"
	"dfs/fs/mounttable"
	"dfs/fs/vfs"
	"dfs/test/must"
)

// rig is a mount whose helpers are functions. The real ones are tested in test/e2e/sessions.
type rig struct {
	*Deliverer
	t   *testing.T
	top string

	mu       sync.Mutex
	state    state
	attempts []string // the names of their rescues
	logged   bytes.Buffer
}

type state struct {
	isGone, isUnmounted, isReadOnly bool
	own                             []vfs.Rescue
	helper                          func(context.Context) error // nil: it delivers all
}

func (r *rig) get() state {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.state
}

func (r *rig) set(s state) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.state = s
}

func (r *rig) Write(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.logged.Write(p)
}

func (r *rig) Cluster() string                               { return "c" }
func (r *rig) Root() fs.Ino                                  { return fs.RootIno }
func (r *rig) ReadOnly() bool                                { return r.get().isReadOnly }
func (r *rig) SinceContact() (time.Duration, bool)           { return 0, r.get().isGone }
func (r *rig) NextRescue() <-chan struct{}                   { return nil }
func (r *rig) SupersededIn(context.Context, string) []fs.Ino { return nil }

func (r *rig) Rescues() []vfs.Rescue { return r.get().own }

func withRig(t *testing.T, test func(*rig)) {
	synctest.Test(t, func(t *testing.T) {
		r := &rig{t: t, top: t.TempDir()}
		r.Deliverer = New([]string{r.top}, slog.New(slog.NewTextHandler(r, nil)))
		r.mounts = func() ([]mounttable.Mount, error) {
			if r.get().isUnmounted {
				return nil, nil
			}
			return []mounttable.Mount{{Mountpoint: "/mnt/x", Minor: 5, Options: "rw"}}, nil
		}
		r.runHelper = func(ctx context.Context, a attempt, _ func(rescue.Report)) error {
			r.mu.Lock()
			r.attempts = append(r.attempts, filepath.Base(a.rescue.Path))
			r.mu.Unlock()
			if helper := r.get().helper; helper != nil {
				return helper(ctx)
			}
			return os.Remove(rescue.ProcPath(a.dir.File) + "/.index")
		}
		test(r)
	})
}

// save makes a rescue, and returns the directory of its user.
func (r *rig) save(name string) string {
	var index bytes.Buffer
	dir := fmt.Sprint(r.top, "/", name, "/", os.Geteuid())
	must.Succeed(r.t, gob.NewEncoder(&index).Encode(vfs.SavedFiles{Root: vfs.Identity{Cluster: "c", Ino: fs.RootIno}, IsForMounts: true}),
		os.MkdirAll(dir, 0o700), os.WriteFile(dir+"/.index", nil, 0o600), os.WriteFile(dir+"/../.index", index.Bytes(), 0o600))
	return dir
}

func (r *rig) start() (stop func()) {
	return r.Start(r.t.Context(), Mount{FS: r, Dir: "/mnt/x", Device: unix.Mkdev(0, 5)})
}

// after lets time pass, and returns the attempts since the last call.
func (r *rig) after(d time.Duration) (attempts []string) {
	time.Sleep(d)
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	attempts, r.attempts = r.attempts, nil
	return attempts
}

func (r *rig) want(d time.Duration, status string, attempts ...string) {
	r.t.Helper()
	got := r.after(d)
	if now := r.Status(); !slices.Equal(got, attempts) || !strings.Contains(now, status) || status == "" && now != "" {
		r.t.Fatalf("the attempts are %q, and the status is %q; want %q and %q", got, now, attempts, status)
	}
}

func hang(ctx context.Context) error {
	<-ctx.Done()
	return errors.New("killed")
}

func TestRescues_AreDeliveredNewestFirstAndAlsoLater(t *testing.T) {
	withRig(t, func(r *rig) {
		r.save("1")
		r.save("2")
		defer r.start()()
		r.want(0, "", "2", "1")
		r.save("3")
		r.want(scanPeriod, "", "3")
		if left := must.Get(os.ReadDir(r.top)); len(left) > 0 {
			r.t.Errorf("%v is left", left)
		}
	})
}

func TestLockedFiles_WaitForTheirLock(t *testing.T) {
	withRig(t, func(r *rig) {
		saving, applying := must.Get(rescue.Lock(r.save("1"))), r.save("2")
		command := must.Get(rescue.Lock(applying))
		defer r.start()()
		r.want(time.Minute, "delivering: ")
		must.Succeed(r.t, os.WriteFile(applying+"/APPLIED", nil, 0o600), command.Close(), saving.Close())
		r.want(retryDelayMin, "", "1")
	})
}

func TestMount_DeliversItsOwnRescuesOnlyIfRoomWasLacking(t *testing.T) {
	withRig(t, func(r *rig) {
		r.set(state{own: []vfs.Rescue{{}}})
		dir := r.save("1")
		defer r.start()()
		r.want(time.Minute, "")
		r.set(state{own: []vfs.Rescue{{Dir: filepath.Dir(dir), Done: true}}})
		r.save("2")
		r.want(time.Minute, "", "2")
		r.set(state{own: []vfs.Rescue{{Dir: filepath.Dir(r.save("3")), Done: true, LacksRoom: true}}})
		r.want(time.Minute, "", "3")
	})
}

func TestReadOnlyMount_OnlyTellsOfSavedFiles(t *testing.T) {
	withRig(t, func(r *rig) {
		r.set(state{isReadOnly: true})
		dir := r.save("1")
		defer r.start()()
		r.want(2*attemptLimitFirst, diagnosis.UndeliveredPrefix+"the saved files in "+dir+"; the mount is read-only")
		r.set(state{})
		r.want(retryDelayMax, "", "1")
	})
}

func TestFailure_IsRepeatedSlowlyAndLoggedOnce(t *testing.T) {
	withRig(t, func(r *rig) {
		r.set(state{helper: func(context.Context) error { return errors.New("secret name") }})
		dir := r.save("1")
		defer r.start()()
		attempts, status := r.after(10*time.Minute), r.Status()
		if len(attempts) < 10 || len(attempts) > 30 || strings.Count(r.logged.String(), "secret name") != 1 ||
			!strings.HasPrefix(status, diagnosis.UndeliveredPrefix) || strings.Contains(status, "secret") {
			r.t.Errorf("%d attempts, the status %q, and the log:\n%s", len(attempts), status, &r.logged)
		}
		must.Succeed(r.t, os.RemoveAll(dir))
		r.want(scanPeriod, "")
	})
}

func TestHelper_EndsWhileTheMountCannotBeUsed(t *testing.T) {
	for _, s := range []state{{isGone: true}, {isUnmounted: true}} {
		withRig(t, func(r *rig) {
			r.set(state{helper: hang})
			dir := r.save("1")
			defer r.start()()
			r.want(time.Second, "delivering: ", "1")
			r.set(s)
			r.want(2*watchPeriod, "delivering: ")
			must.Succeed(r.t, must.Get(rescue.Lock(dir)).Close())
			r.want(2*attemptLimitFirst, "delivering: ")
			r.set(state{})
			r.want(retryDelayMin, "", "1")
		})
	}
}

func TestHelperThatHangs_DoesNotHoldUpOtherFiles(t *testing.T) {
	withRig(t, func(r *rig) {
		r.set(state{helper: hang})
		r.save("1")
		r.save("2")
		defer r.start()()
		r.want(0, "delivering: ", "2")
		r.set(state{})
		r.want(attemptLimitFirst, diagnosis.UndeliveredPrefix, "1")
	})
}

func TestStop_DoesNotWaitForAHelperThatCannotBeKilled(t *testing.T) {
	withRig(t, func(r *rig) {
		reply := make(chan error)
		defer close(reply)
		r.set(state{helper: func(context.Context) error { return <-reply }})
		r.save("1")
		stop := r.start()
		r.want(0, "delivering: ", "1")
		began := time.Now()
		stop()
		if time.Since(began) > stopMax {
			r.t.Errorf("stop takes %s", time.Since(began))
		}
	})
}
