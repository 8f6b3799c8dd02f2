package procfs

import (
	"bytes"
	"os"
	"strconv"
	"strings"
	"syscall"

	"dfs/raftmeta/state"

	"golang.org/x/sys/unix"
)

// Dying reports whether a thread is being killed. Whatever signal kills a process, the kernel sets
// SIGKILL pending in all its threads. Dying returns false for a thread in another PID namespace
// (tid 0) and for one whose status cannot be read, and true for a thread that has ended.
func Dying(tid uint32) bool {
	if tid == 0 {
		return false
	}
	status, err := os.ReadFile("/proc/" + strconv.FormatUint(uint64(tid), 10) + "/status")
	if err != nil {
		return os.IsNotExist(err)
	}
	return pendingKill(status)
}

// KillPending is Dying that returns false for a thread that does not exist.
func KillPending(tid uint32) bool {
	status, err := os.ReadFile("/proc/" + strconv.FormatUint(uint64(tid), 10) + "/status")
	return err == nil && pendingKill(status)
}

// Exiting reports whether a thread is in exit(2) or was killed, and now closes its files.
//
// It reads only the file "status", as all code for a FLUSH must. execve(2) closes files while it holds
// exec_update_lock, for which a read of "stat", "syscall" or "stack" waits.
func Exiting(tid uint32) bool {
	status, _ := os.ReadFile("/proc/" + strconv.FormatUint(uint64(tid), 10) + "/status") // empty after an error
	return isExiting(status)
}

// isExiting relies on do_exit, which gives up a thread's memory before its files.
func isExiting(status []byte) bool {
	const kthreadd = "2" // Linux 6.1 has no field Kthread
	isKernel := field(status, "Kthread") == "1" || field(status, "Kthread") == "" && field(status, "PPid") == kthreadd
	return len(status) > 0 && field(status, "VmSize") == "" && !isKernel
}

// pendingKill reports whether SIGKILL is pending, from the content of /proc/TID/status.
func pendingKill(status []byte) bool {
	bits, err := strconv.ParseUint(field(status, "SigPnd"), 16, 64)
	return err == nil && bits&(1<<(syscall.SIGKILL-1)) != 0
}

// field returns the value of a line in the content of /proc/TID/status; "" if there is no such line.
func field(status []byte, key string) string {
	for line := range bytes.Lines(status) {
		if value, ok := bytes.CutPrefix(line, []byte(key+":")); ok {
			return string(bytes.TrimSpace(value))
		}
	}
	return ""
}

// IDs returns the user and the group with which a thread accesses files. ok is false for a thread that is not
// visible, and for a thread of the kernel: nfsd acts for its clients with ids that /proc does not show.
func IDs(tid uint32) (uid, gid uint32, ok bool) {
	status, _ := os.ReadFile("/proc/" + strconv.FormatUint(uint64(tid), 10) + "/status") // empty after an error
	return idsIn(status)
}

// idsIn is IDs by the content of /proc/TID/status.
func idsIn(status []byte) (uid, gid uint32, ok bool) {
	filesystem := func(key string) (uint32, bool) { // it follows the real, the effective and the saved id
		ids := field(status, key)
		id, err := strconv.ParseUint(ids[strings.LastIndexByte(ids, '\t')+1:], 10, 32)
		return uint32(id), err == nil
	}
	uid, hasUser := filesystem("Uid")
	gid, hasGroup := filesystem("Gid")
	return uid, gid, hasUser && hasGroup && field(status, "Kthread") != "1"
}

// Credentials returns the user of a thread, and whether the thread has a capability that lets it read
// all files. A request names only one group; the others are in /proc. If the thread is not visible
// there, it has no other groups.
func Credentials(tid, uid, gid uint32) (user *state.User, readsAll bool) {
	user = &state.User{UID: uid, Groups: []uint32{gid}}
	proc := "/proc/" + strconv.FormatUint(uint64(tid), 10)
	status, err := os.ReadFile(proc + "/status")
	if err != nil || field(status, "Kthread") == "1" {
		return user, false
	}
	for _, group := range strings.Fields(field(status, "Groups")) {
		if n, err := strconv.ParseUint(group, 10, 32); err == nil {
			user.Groups = append(user.Groups, uint32(n))
		}
	}
	bits, err := strconv.ParseUint(field(status, "CapEff"), 16, 64)
	readsAll = err == nil && bits&(1<<unix.CAP_DAC_OVERRIDE|1<<unix.CAP_DAC_READ_SEARCH) != 0
	return user, readsAll && inOwnUserNamespace(proc)
}

// inOwnUserNamespace reports whether a process is in the user namespace of the mount. In another one,
// any user can have all capabilities.
func inOwnUserNamespace(proc string) bool {
	theirs, err := os.Readlink(proc + "/ns/user")
	ours, _ := os.Readlink("/proc/self/ns/user") // empty after an error
	return err == nil && theirs == ours
}

// IsProgram reports whether a thread has a name, which is usually that of its executable.
func IsProgram(tid uint32, name string) bool {
	comm, err := os.ReadFile("/proc/" + strconv.FormatUint(uint64(tid), 10) + "/comm")
	return err == nil && string(comm) == name+"\n"
}

// Program returns the name of a thread's process, and the thread's user as IDs does.
func Program(tid uint32) (name string, uid uint32, ok bool) {
	thread := strconv.FormatUint(uint64(tid), 10)
	status, _ := os.ReadFile("/proc/" + thread + "/status") // empty after an error
	uid, _, ok = idsIn(status)
	if process := field(status, "Tgid"); process != "" && process != thread { // threads have names of their own
		status, _ = os.ReadFile("/proc/" + process + "/status")
	}
	line, _, _ := bytes.Cut(status, []byte("\n"))
	return string(bytes.TrimPrefix(line, []byte("Name:\t"))), uid, ok
}

// FilesystemUser returns the user with which a thread accesses files; see setfsuid(2). It is faster than
// IDs, but needs Linux 6.13.
func FilesystemUser(tid uint32) (uid uint32, ok bool) {
	const thread = unix.O_EXCL // PIDFD_THREAD
	fd, err := unix.PidfdOpen(int(tid), thread)
	if err != nil {
		return 0, false
	}
	defer unix.Close(fd)
	var info unix.PidfdInfo
	err = unix.IoctlPidfdInfo(fd, &info)
	return info.Fsuid, err == nil
}
