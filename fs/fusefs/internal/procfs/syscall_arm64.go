package procfs

import "golang.org/x/sys/unix"

// renameCalls are the numbers of the system calls that rename.
var renameCalls = []int{unix.SYS_RENAMEAT, unix.SYS_RENAMEAT2}

// nameCalls are those of the other calls that change names, except for openat(2).
var nameCalls = []int{unix.SYS_MKDIRAT, unix.SYS_MKNODAT, unix.SYS_UNLINKAT, unix.SYS_SYMLINKAT, unix.SYS_LINKAT}

// readCalls are those of calls that change no file, except for openat(2).
var readCalls = []int{unix.SYS_STATX, unix.SYS_FSTAT, unix.SYS_STATFS, unix.SYS_READ, unix.SYS_PREAD64, unix.SYS_READV,
	unix.SYS_GETDENTS64, unix.SYS_READLINKAT, unix.SYS_FACCESSAT, unix.SYS_FACCESSAT2, unix.SYS_GETXATTR, unix.SYS_LGETXATTR,
	unix.SYS_LISTXATTR, unix.SYS_LLISTXATTR, unix.SYS_CHDIR, unix.SYS_EXECVE, unix.SYS_FSTATAT}
