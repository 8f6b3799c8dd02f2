package procfs

import (
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Privileges returns the groups of a thread, and whether it has the capabilities to copy any file
// with its owner and mode. uid and gid are those of its request. A thread that is not visible in
// /proc, or that uses an id-mapped mount, has only this group, and no capabilities.
func Privileges(tid, uid, gid uint32) (groups []uint32, root bool) {
	const needed = 1<<unix.CAP_CHOWN | 1<<unix.CAP_DAC_OVERRIDE | 1<<unix.CAP_FOWNER | 1<<unix.CAP_FSETID |
		1<<unix.CAP_MKNOD | 1<<unix.CAP_SETFCAP
	proc := "/proc/" + strconv.FormatUint(uint64(tid), 10)
	status, err := os.ReadFile(proc + "/status")
	// The last of the four ids is the one for filesystems.
	if err != nil || !strings.HasSuffix(field(status, "Uid"), "\t"+strconv.FormatUint(uint64(uid), 10)) {
		return []uint32{gid}, false
	}
	user, _ := Credentials(tid, uid, gid)
	bits, err := strconv.ParseUint(field(status, "CapEff"), 16, 64)
	return user.Groups, err == nil && bits&needed == needed && inOwnUserNamespace(proc)
}
