package vfs

import (
	"fmt"
	"strings"
	"testing"

	"dfs/fs"
	"dfs/fs/vfs/mapped"
	"dfs/test/must"
)

// refusedMapping is a mapped file, all of whose stores the leader refuses.
type refusedMapping struct {
	*crampedMount
	t     *testing.T
	h     *Handle
	cause error
}

func withRefusedMapping(t *testing.T, test func(*testing.T, *refusedMapping)) {
	for _, code := range []fs.Code{fs.CodeQuota, fs.CodeNoSpace, fs.CodeAccess, fs.CodePermission} {
		runInFakeTime(t, fmt.Sprint(code), func(t *testing.T) {
			m := &refusedMapping{crampedMount: newCrampedMount(t, Config{}), t: t, cause: fs.FromCode(code)}
			m.h = m.f
			m.h.mustFlush(t)
			m.h.Keep(1, 1)
			m.refuse("result", code)
			m.store(0)
			test(t, m)
		})
	}
}

func (m *refusedMapping) store(page uint64) {
	m.t.Helper()
	must.Succeed(m.t, errOf(m.h.WritePages(m.t.Context(), pattern(7, mapped.PageSize), page*mapped.PageSize)))
}

// lose returns when the mount has dropped the stores. On a full cluster it does so only for another mount.
func (m *refusedMapping) lose() {
	must.Get(m.other.Getattr(m.t.Context(), m.h.Ino()))
	m.refuse("result", fs.CodeOK)
	if !m.HasLosses(m.h.Ino()) {
		m.t.Fatal("nothing is lost")
	}
}

func (m *refusedMapping) mkdir(name string) error {
	return errOf(m.Mkdir(m.t.Context(), Caller{}, fs.RootIno, name, 0o755))
}

func TestRefusedStores_StayWithTheirFileIfFsyncHasReportedThem(t *testing.T) {
	withRefusedMapping(t, func(t *testing.T, m *refusedMapping) {
		mustBeErr(t, m.h.Fsync(m.t.Context(), false), m.cause)
		m.lose()
		mustBeErr(t, m.h.Fsync(m.t.Context(), false), m.cause)
		m.store(1) // munmap writes back the rest
		mustBeErr(t, m.h.Flush(m.t.Context()), m.cause)
		m.h.Release()
		must.Succeed(t, m.mkdir("d"))
		must.Succeed(t, m.open("old", rw).Fsync(m.t.Context(), false))
		must.Succeed(t, m.Unlink(m.t.Context(), fs.RootIno, "f"))
	})
}

// Other threads work while msync(2) still writes pages back.
func TestRefusedStores_FailNoOtherCallBeforeFsync(t *testing.T) {
	withRefusedMapping(t, func(t *testing.T, m *refusedMapping) {
		m.lose()
		m.store(1)
		must.Succeed(t, m.mkdir("d"))
		mustBeErr(t, m.h.Fsync(m.t.Context(), false), m.cause)
		m.h.Release()
		must.Succeed(t, m.mkdir("e"))
	})
}

func TestRefusedStores_AreReportedAfterTheFileIsClosed(t *testing.T) {
	for name, end := range map[string]func(*refusedMapping){
		"close":            func(m *refusedMapping) { m.lose(); mustBeErr(m.t, m.h.Flush(m.t.Context()), m.cause); m.h.Release() },
		"munmap":           func(m *refusedMapping) { m.lose(); m.h.Release() },
		"loss after close": func(m *refusedMapping) { m.h.Release(); m.lose() },
	} {
		t.Run(name, func(t *testing.T) {
			withRefusedMapping(t, func(t *testing.T, m *refusedMapping) {
				end(m)
				mustBeErr(t, m.Rename(m.t.Context(), fs.RootIno, "f", fs.RootIno, "done", 0), m.cause)
				mustBeErr(t, m.open("f", rw).Fsync(m.t.Context(), false), m.cause)
				mustBeErr(t, m.Sync(m.t.Context()), m.cause)
			})
		})
	}
}

func TestRefusedStores_DoNotClaimThatTheSessionHasEnded(t *testing.T) {
	withRefusedMapping(t, func(t *testing.T, m *refusedMapping) {
		m.lose()
		err := m.h.CloseLocks(m.t.Context(), 1)
		if mustBeErr(t, err, fs.ErrFenced); strings.Contains(err.Error(), "session") {
			t.Error(err)
		}
	})
}
