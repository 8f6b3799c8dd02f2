//go:build !amd64 && !arm64

package procfs

// renameCalls is not known for this architecture, so any system call may be a rename.
var renameCalls []int

// nameCalls and readCalls are not known either.
var nameCalls, readCalls []int
