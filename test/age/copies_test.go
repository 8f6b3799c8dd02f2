package age

import (
	"io/fs"
	"path/filepath"
	"time"

	"dfs/test/age/internal/curve"
	"dfs/test/age/internal/team"
	"dfs/test/harness"
	"dfs/test/must"
)

// copies are what the team keeps outside the cluster.
type copies struct {
	place  string // of the backups
	mirror *harness.Cluster
}

func (l *life) beginCopies() {
	l.place = filepath.Join(l.cluster.Dir, "backups")
	l.mirror = harness.StartClusterOnDisks(l.T, 1, diskBytes, shortTimes...)
}

func (l *life) backUp() { l.dfs("backup", l.place, "--keep", "7") }

func (l *life) updateMirror() {
	if err := l.mirror.Dfs(l.mirror.Addrs(), "mirror", "follow", "dfs://"+l.cluster.Addrs(), "--once").Failure(); err != nil {
		l.Fatalf("day %d, the mirror: %v", l.day, err)
	}
}

// measureCopy is for a command that does much of the work itself, or has the mirror do it.
func (l *life) measureCopy(name string, work func()) {
	outside := func() time.Duration { return commandsCPU() + l.mirror.Nodes[0].CPU() }
	l.measureCommand(name, func() {
		before := outside()
		work()
		l.costs.Add(name+", processor seconds outside", curve.Median, l.day, l.pace.scaled(outside()-before))
	})
}

func (l *life) measureCopies() {
	files := 0.0
	must.Do(filepath.WalkDir(l.place, func(_ string, _ fs.DirEntry, err error) error { files++; return err }))
	l.costs.Add("backups, MiB", curve.Mean, l.day, spaceOf(l.place)/mib)
	l.costs.Add("backups, files", curve.Mean, l.day, files)
	node := l.mirror.Nodes[0]
	l.costs.Add("mirror, metadata MiB", curve.Mean, l.day, l.metric(node, "dfs_metadata_bytes")/mib)
	l.costs.Add("mirror, blobs MiB", curve.Mean, l.day, float64(must.Get(l.mirror.Status(node)).Blobs.Bytes)/mib)
}

// checkCopies restores the last backup, and reads everything there and in the mirror.
func (l *life) checkCopies() {
	restored := filepath.Join(l.cluster.Dir, "restored")
	l.dfs("backup", "verify", l.place)
	l.dfs("restore", l.place, "--local", restored)
	for _, dir := range []string{restored, l.mirror.Mount().Dir} {
		for _, task := range team.Tasks {
			l.run("check", task, l.day-1, dir, dir)
		}
	}
}
