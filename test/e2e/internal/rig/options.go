package rig

import (
	"time"
)

// LongFlush prevents the mount from flushing before the test calls fsync.
const LongFlush = "--flush-age=50s"

// OldKernel is the variable that makes a mount use only what Linux 5.15 has.
const OldKernel = "DFS_FAILPOINTS=kernel.old=error"

// ShortSession is the session timeout in tests that wait for the end of a session.
const ShortSession = 2 * time.Second

// StopAt returns the environment that makes a program stop itself when it first reaches a failpoint.
func StopAt(step string) []string { return []string{"DFS_FAILPOINTS=" + step + "=stop@1"} }
