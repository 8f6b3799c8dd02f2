// Package dirbench measures how fast a directory works. It runs fixed workloads with ordinary system
// calls, so it can compare any filesystems.
//
// Every result is a rate, so higher is better. The workloads are divided into groups (see [Groups]),
// which can be chosen. All files lie in a new directory, which is removed at the end. The workloads
// check what they read, and a wrong result ends the run.
//
// Caveat: on a busy machine, results of different runs cannot be compared. Compare filesystems
// within one run, one after the other.
package dirbench
