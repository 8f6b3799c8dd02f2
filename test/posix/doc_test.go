// Package posix tests that a mounted dfs behaves as ordinary programs expect of a filesystem.
//
// A process must not use a mount that it serves itself, because both sides could wait for each other. So
// the test binary starts itself again as the server (server_test.go), with a cluster in memory. Each test
// has a time-out, after which the server is killed. This also ends calls that hang in its mounts.
//
// Each test has its own server, and many run in parallel. They must open files with O_CLOEXEC. Even so,
// a child process of another test has their descriptors for a moment, and closes them. So a test is
// not parallel if it depends on when a file is closed, injects faults, or races with the kernel's caches.
// Nor is one that signals this process, or copies its mounts into a namespace. Tests that keep a
// processor busy would gain nothing, and would only delay the others.
package posix
