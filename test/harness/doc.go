// Package harness starts clusters for tests: as real processes, in network namespaces, or inside
// the process of the test.
//
// The processes are the programs that users run; [Main] builds them once per test binary.
// Everything that a test starts is stopped by the test's cleanup. At the end Main checks that no
// process, mount or network namespace is left.
//
// Tests run at the same time on one machine. A test must not call sync(2), because that commits
// files that other tests have left unsynced on purpose. It must not empty the kernel's page cache
// either. Use fsync(2) and posix_fadvise(2) on single files instead. The Makefile runs the tests of
// each package in their own mount namespace; see .ci/isolate.
//
// Caveat: a test must access a mount only through commands that it starts with [Run] or similar
// functions. If the mount hangs, the command is killed after its timeout and the test fails. If the
// test itself accessed the mount, it would hang, too.
package harness
