package age

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"dfs/test/harness"
	"dfs/test/must"
)

// separateState puts the state and the Raft snapshots of a stopped node on another filesystem. The
// node rewrites these in bursts that fall into any task. So its own disk has only the log and the
// blobs, for which an operation waits.
func (l *life) separateState(n *harness.Node) {
	for _, name := range []string{"state", "snapshots"} {
		dir, other := filepath.Join(n.Data, "meta", name), filepath.Join(l.cluster.Dir, n.Name+"-"+name)
		harness.Run(l, "mv", dir, other)
		must.Succeed(l, os.Mkdir(dir, 0o700), unix.Mount(other, dir, "", unix.MS_BIND, ""))
		l.Cleanup(func() { must.Succeed(l, unix.Unmount(dir, unix.MNT_DETACH)) })
	}
}

// trafficOf returns the bytes that the device with a directory has read and written so far; see the
// kernel's Documentation/block/stat.rst.
func trafficOf(dir string) float64 {
	var s unix.Stat_t
	must.Do(unix.Stat(dir, &s))
	text := must.Get(os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(s.Dev), unix.Minor(s.Dev))))
	fields := strings.Fields(string(text))
	const sector = 512
	return sector * (must.Get(strconv.ParseFloat(fields[2], 64)) + must.Get(strconv.ParseFloat(fields[6], 64)))
}
