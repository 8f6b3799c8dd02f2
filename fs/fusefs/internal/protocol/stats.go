package protocol

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"text/tabwriter"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"dfs/fs"
)

type Op uint8

// The requests, in the order of their FUSE opcodes.
const (
	OpLookup Op = iota
	OpGetattr
	OpSetattr
	OpReadlink
	OpSymlink
	OpMknod
	OpMkdir
	OpUnlink
	OpRmdir
	OpRename
	OpLink
	OpOpen
	OpRead
	OpWrite
	OpStatfs
	OpRelease
	OpFsync
	OpSetxattr
	OpGetxattr
	OpListxattr
	OpRemovexattr
	OpFlush
	OpOpendir
	OpReaddir
	OpReleasedir
	OpFsyncdir
	OpGetlk
	OpSetlk
	OpSetlkw
	OpCreate
	OpIoctl
	OpFallocate
	OpLseek
	OpCopyFileRange
	OpTmpfile
	OpStatx
	opCount
)

// String returns the name in lower case, as in the labels of metrics.
func (o Op) String() string {
	if o >= opCount {
		return "unknown"
	}
	return [opCount]string{"lookup", "getattr", "setattr", "readlink", "symlink", "mknod", "mkdir", "unlink", "rmdir",
		"rename", "link", "open", "read", "write", "statfs", "release", "fsync", "setxattr", "getxattr", "listxattr",
		"removexattr", "flush", "opendir", "readdir", "releasedir", "fsyncdir", "getlk", "setlk", "setlkw", "create",
		"ioctl", "fallocate", "lseek", "copy_file_range", "tmpfile", "statx"}[o]
}

type OpStat struct {
	Op       Op
	Count    uint64
	Errors   uint64        // requests that failed, including lookups of missing names
	Busy     time.Duration // total time of all requests
	InFlight int64
	// Buckets is a histogram of the latencies: Buckets[i] counts the requests that took at most
	// LatencyBounds()[i], and longer than the bound before. Requests above the last bound are only
	// in Count.
	Buckets []uint64
}

// Stats contains the counters of a mount since it began.
type Stats struct {
	Ops         []OpStat // one for each kind
	Interrupts  uint64   // requests that ended early because their process was killed
	Survived    uint64   // requests that went on after a signal
	Failures    uint64   // errors other than "no such name" and the like
	FailedCalls uint64   // see fs.Activity
	Panics      uint64
	Uncovered   uint64 // how often pages were dropped because no lease covered them
	Direct      uint64 // changes without a lease, because other mounts were changing the same inode
	Read        uint64 // bytes of file data
	Written     uint64
	Files       int // open file handles
	Dirs        int // open directory handles
}

// latencyBounds are the upper bounds of the buckets. They range from cached calls to time-outs.
var latencyBounds = [...]time.Duration{50 * us, 100 * us, 250 * us, 500 * us, ms, 2500 * us, 5 * ms, 10 * ms, 25 * ms,
	50 * ms, 100 * ms, 250 * ms, 500 * ms, 1000 * ms, 2500 * ms, 5000 * ms, 10_000 * ms, 30_000 * ms}

const us, ms = time.Microsecond, time.Millisecond

// LatencyBounds returns the upper bounds of OpStat.Buckets, in rising order.
func LatencyBounds() []time.Duration { return slices.Clone(latencyBounds[:]) }

type opCounter struct {
	count, errors, nanos atomic.Uint64
	inFlight             atomic.Int64
	buckets              [len(latencyBounds)]atomic.Uint64
}

// Counters are the live counters behind Stats.
type Counters struct {
	ops                          [opCount]opCounter
	interrupts, survived, panics atomic.Uint64
	failures                     atomic.Uint64
	unserved                     streak
	Uncovered                    atomic.Uint64
	Read, Written                atomic.Uint64 // bytes
}

// Begin counts a request as in flight, until End is called.
func (c *Counters) Begin(op Op) { c.ops[op].inFlight.Add(1) }

func (c *Counters) End(op Op, took time.Duration, status fuse.Status) {
	o := &c.ops[op]
	o.inFlight.Add(-1)
	o.count.Add(1)
	o.nanos.Add(uint64(took))
	if i, _ := slices.BinarySearch(latencyBounds[:], took); i < len(latencyBounds) {
		o.buckets[i].Add(1)
	}
	if isFailure(status) {
		c.failures.Add(1)
	}
	if errno := syscall.Errno(status); errno == syscall.EIO || errno == syscall.EHOSTUNREACH || errno == syscall.ETIMEDOUT {
		c.unserved.add()
	}
	if !status.Ok() {
		o.errors.Add(1)
	}
}

func (c *Counters) Load() Stats {
	s := Stats{Ops: make([]OpStat, opCount), Interrupts: c.interrupts.Load(), Survived: c.survived.Load(),
		Failures: c.failures.Load(), FailedCalls: c.unserved.length(),
		Panics: c.panics.Load(), Uncovered: c.Uncovered.Load(), Read: c.Read.Load(), Written: c.Written.Load()}
	for i := range s.Ops {
		o := &c.ops[i]
		s.Ops[i] = OpStat{
			Op:       Op(i),
			Count:    o.count.Load(),
			Errors:   o.errors.Load(),
			Busy:     time.Duration(o.nanos.Load()),
			InFlight: o.inFlight.Load(),
			Buckets:  make([]uint64, len(latencyBounds)),
		}
		for b := range o.buckets {
			s.Ops[i].Buckets[b] = o.buckets[b].Load()
		}
	}
	return s
}

// Activity returns the totals of all kinds of requests.
func (s *Stats) Activity() fs.Activity {
	a := fs.Activity{ReadBytes: s.Read, WriteBytes: s.Written, Errors: s.Failures, FailedCalls: s.FailedCalls}
	for i := range s.Ops {
		o := &s.Ops[i]
		a.Ops += o.Count
		if o.Op == OpSetlkw { // waiting for a lock is no load
			continue
		}
		a.BusyNanos += uint64(o.Busy)
		a.InFlight += uint64(max(0, o.InFlight))
	}
	return a
}

// String returns a table for humans. It omits kinds without requests.
func (s *Stats) String() string {
	out := &strings.Builder{}
	t := tabwriter.NewWriter(out, 0, 0, 3, ' ', tabwriter.AlignRight)
	fmt.Fprintln(t, "requests\terrors\tin flight\tmean ms\tkind\t")
	for i := range s.Ops {
		o := &s.Ops[i]
		if o.Count == 0 && o.InFlight == 0 {
			continue
		}
		fmt.Fprintf(t, "%d\t%d\t%d\t%.3f\t%s\t\n",
			o.Count, o.Errors, o.InFlight, float64(o.Busy)/1e6/float64(max(1, o.Count)), o.Op)
	}
	_ = t.Flush() // a strings.Builder does not fail
	fmt.Fprintf(out, "%d bytes read, %d written; %d files and %d directories open; %d interrupts, %d panics\n",
		s.Read, s.Written, s.Files, s.Dirs, s.Interrupts, s.Panics)
	return out.String()
}
