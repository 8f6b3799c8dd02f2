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

// alignMirrors restarts the nodes of all mirrors together. A node moves small files out of its metadata
// every two minutes from its start, which can halve the metadata of a mirror. So mirrors that are out
// of step differ in size at the end of a day, whatever their age.
func (r *trial) alignMirrors() {
	for _, l := range r.lives {
		l.mirror.Nodes[0].Stop(time.Minute)
	}
	for _, l := range r.lives {
		l.mirror.Nodes[0].Restart()
	}
	for _, l := range r.lives {
		l.mirror.WaitFormed(1)
	}
}

func (l *life) backUp() error { return l.dfs("backup", l.place, "--keep", "7") }

func (l *life) updateMirror() error {
	return l.ended("the mirror", l.mirror.Dfs(l.mirror.Addrs(), "mirror", "follow", "dfs://"+l.cluster.Addrs(), "--once"))
}

// outsideCPU returns the processor time of the commands and of the mirror's node so far.
func (l *life) outsideCPU() time.Duration { return l.commandsCPU + l.mirror.Nodes[0].CPU() }

func (l *life) measureCopies() {
	files := 0.0
	must.Do(filepath.WalkDir(l.place, func(_ string, _ fs.DirEntry, err error) error { files++; return err }))
	l.record("backups, MiB", curve.Mean, spaceOf(l.place)/mib)
	l.record("backups, files", curve.Mean, files)
	node := l.mirror.Nodes[0]
	l.record("mirror, metadata MiB", curve.Mean, l.metric(node, "dfs_metadata_bytes")/mib)
	l.record("mirror, blobs MiB", curve.Mean, float64(must.Get(l.mirror.Status(node)).Blobs.Bytes)/mib)
}

// checkCopies restores the last backup, and reads everything there and in the mirror.
func (l *life) checkCopies() {
	restored := filepath.Join(l.cluster.Dir, "restored")
	must.Succeed(l, l.dfs("backup", "verify", l.place))
	must.Succeed(l, l.dfs("restore", l.place, "--local", restored))
	for _, dir := range []string{restored, l.mirror.Mount().Dir} {
		for _, task := range team.Tasks {
			must.Succeed(l, l.run("check", task, l.age()-1, dir, dir))
		}
	}
}
