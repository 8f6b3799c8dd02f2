// Package torture tests whether three mounts of a cluster behave like one machine. Processes on all
// mounts do random operations on a few files, names and trees. A checker then decides whether a
// single local filesystem could have given the same answers (linearizability, checked by porcupine).
//
// A [Plan] makes the operations from a seed. A [Crew] of worker processes carries them out, while
// the caller injects faults. [Check] compares the recorded answers with the models in DESIGN.md.
//
// Caveat: the process that checks must not access a mount itself, because the mount may hang.
package torture
