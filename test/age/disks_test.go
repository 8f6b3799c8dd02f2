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

// separateFiles moves the metadata of a stopped node off its disk, which keeps only the blobs. The Raft
// log gets a disk of its own. The state and the Raft snapshots go to a filesystem whose traffic no task
// counts: the node rewrites them in bursts, and no operation waits for that.
func (l *life) separateFiles(n *harness.Node, forLog *harness.Disk) {
	for name, parent := range map[string]string{"wal": forLog.Dir, "state": l.cluster.Dir, "snapshots": l.cluster.Dir} {
		dir, other := filepath.Join(n.Data, "meta", name), filepath.Join(parent, n.Name+"-"+name)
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
