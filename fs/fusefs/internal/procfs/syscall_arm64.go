package procfs

import "golang.org/x/sys/unix"

// renameCalls are the numbers of the system calls that rename.
var renameCalls = []int{unix.SYS_RENAMEAT, unix.SYS_RENAMEAT2}

// nameCalls are those of the other calls that change names, except for openat(2).
var nameCalls = []int{unix.SYS_MKDIRAT, unix.SYS_MKNODAT, unix.SYS_UNLINKAT, unix.SYS_SYMLINKAT, unix.SYS_LINKAT}
