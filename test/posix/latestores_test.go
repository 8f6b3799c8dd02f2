package posix

import (
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/test/must"
)

// Before Linux 6.16, stores of two mounts to one mapped file can be lost.
func TestOldKernel_RefusesLocksOnAMappedFileThatAnotherMountHasOpen(t *testing.T) {
	r := start(t, 2, options{OldKernel: true})
	f := openFile(t, r.opts.Dirs[0]+"/f", os.O_RDWR|os.O_CREATE)
	must.Succeed(t, f.Truncate(4096))
	m := mapFile(t, f, 4096, unix.PROT_READ|unix.PROT_WRITE)
	m[0] = 1
	must.Succeed(t, unix.Msync(m, unix.MS_SYNC))
	lock := func(typ int16) error { return unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: typ}) }
	must.Succeed(t, lock(unix.F_WRLCK))
	must.Succeed(t, lock(unix.F_UNLCK))

	other := newLocker(t, r.opts.Dirs[1]+"/f")
	other.do("set r 0 0", "ok")
	other.do("set u 0 0", "ok")
	want(t, "lock while another mount has the file open", lock(unix.F_WRLCK), unix.ENOLCK)
	other.do("set w 0 0", "ok") // the refused request holds nothing
	other.do("close", "ok")
	must.Happen(t, waitMax, "locks work again", func() bool { return lock(unix.F_WRLCK) == nil })
}

// A second user of an SQLite database in WAL mode maps its index, and locks it before the first store.
func TestOldKernel_RefusesTheFirstLockOfAProgramThatMayStore(t *testing.T) {
	r := start(t, 2, options{OldKernel: true})
	f := openFile(t, r.opts.Dirs[0]+"/f", os.O_RDWR|os.O_CREATE)
	must.Succeed(t, f.Truncate(4096))
	other := newLocker(t, r.opts.Dirs[1]+"/f")
	other.do("set r 0 0", "ok")
	lock := func() error { return unix.FcntlFlock(f.Fd(), unix.F_SETLK, &unix.Flock_t{Type: unix.F_RDLCK}) }

	mapFile(t, f, 4096, unix.PROT_READ) // as SQLite maps a database with a rollback journal
	must.Succeed(t, lock())
	mapFile(t, f, 4096, unix.PROT_READ|unix.PROT_WRITE)
	want(t, "lock while another mount has the file open", lock(), unix.ENOLCK)
	other.do("close", "ok")
	must.Happen(t, waitMax, "locks work again", func() bool { return lock() == nil })
}
