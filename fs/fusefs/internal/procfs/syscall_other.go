//go:build !amd64 && !arm64

package procfs

// renameCalls is not known for this architecture, so any system call may be a rename.
var renameCalls []int

// nameCalls is not known either.
var nameCalls []int
