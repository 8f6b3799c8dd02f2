// Package harness starts clusters for tests: as real processes, in network namespaces, or inside
// the process of the test.
//
// The processes are the programs that users run; [Main] builds them once per test binary.
// Everything that a test starts is stopped by the test's cleanup. At the end Main checks that no
// process, mount or network namespace is left.
//
// Tests share the machine. So none may call sync(2), which commits the unsynced files of the other
// tests' mounts, or empty the kernel's cache. Sync and drop single files instead. The Makefile
// gives each package a mount namespace; see .ci/isolate.
//
// Caveat: a test must access a mount only through commands that it starts with [Run] or similar
// functions. If the mount hangs, the command is killed after its timeout and the test fails. If the
// test itself accessed the mount, it would hang, too.
package harness
