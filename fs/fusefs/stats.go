package fusefs

import (
	"time"

	"dfs/fs/fusefs/internal/protocol"
)

// The statistics of a mount; see [Server.Stats].
type (
	// Stats contains the counters of a mount since it began.
	Stats = protocol.Stats
	// OpStat contains the counters of one kind of request.
	OpStat = protocol.OpStat
	// Op is the kind of a kernel request.
	Op = protocol.Op
)

// LatencyBounds returns the upper bounds of OpStat.Buckets, in rising order.
func LatencyBounds() []time.Duration { return protocol.LatencyBounds() }

// The requests, in the order of their FUSE opcodes.
const (
	OpLookup        = protocol.OpLookup
	OpGetattr       = protocol.OpGetattr
	OpSetattr       = protocol.OpSetattr
	OpReadlink      = protocol.OpReadlink
	OpSymlink       = protocol.OpSymlink
	OpMknod         = protocol.OpMknod
	OpMkdir         = protocol.OpMkdir
	OpUnlink        = protocol.OpUnlink
	OpRmdir         = protocol.OpRmdir
	OpRename        = protocol.OpRename
	OpLink          = protocol.OpLink
	OpOpen          = protocol.OpOpen
	OpRead          = protocol.OpRead
	OpWrite         = protocol.OpWrite
	OpStatfs        = protocol.OpStatfs
	OpRelease       = protocol.OpRelease
	OpFsync         = protocol.OpFsync
	OpSetxattr      = protocol.OpSetxattr
	OpGetxattr      = protocol.OpGetxattr
	OpListxattr     = protocol.OpListxattr
	OpRemovexattr   = protocol.OpRemovexattr
	OpFlush         = protocol.OpFlush
	OpOpendir       = protocol.OpOpendir
	OpReaddir       = protocol.OpReaddir
	OpReleasedir    = protocol.OpReleasedir
	OpFsyncdir      = protocol.OpFsyncdir
	OpGetlk         = protocol.OpGetlk
	OpSetlk         = protocol.OpSetlk
	OpSetlkw        = protocol.OpSetlkw
	OpCreate        = protocol.OpCreate
	OpIoctl         = protocol.OpIoctl
	OpFallocate     = protocol.OpFallocate
	OpLseek         = protocol.OpLseek
	OpCopyFileRange = protocol.OpCopyFileRange
	OpTmpfile       = protocol.OpTmpfile
	OpStatx         = protocol.OpStatx
)
