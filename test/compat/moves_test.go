package compat

import (
	"fmt"
	"testing"

	"dfs/fs"
	"dfs/test/harness"
	"dfs/test/must"
)

// smallFiles makes 200 files of 2,000 bytes, of which each of two snapshots has other versions.
const smallFiles = `
mkdir data; for i in $(seq 200); do head -c 2000 /dev/urandom >data/$i; done; sync data/*
$DFS snapshot create first
for i in $(seq 20); do head -c 2000 /dev/urandom >data/$i; mv data/$((100 + i)) data/moved$i; done; sync data/*
$DFS snapshot create second
`

// overwrittenImage leaves half of the first blobs of an image to a snapshot that is then removed. A
// reader of the next snapshot knows where the other half was.
const overwrittenImage = `
head -c 16M /dev/urandom >image; sync image; $DFS snapshot create removed
for i in $(seq 0 2 63); do dd if=/dev/urandom of=image bs=256k seek=$i count=1 conv=notrunc status=none; done
cp image $WORK/image; sync image; $DFS snapshot create kept
`

func TestUpgradedCluster_MovesSmallFilesAndSnapshots(t *testing.T) {
	forEachRelease(t, harness.Releases[4:], func(t *testing.T, r *harness.Release) {
		c := &cluster{Cluster: r.StartCluster(t, 3, nil, "--compact-every", "1s", "--garbage-grace", "1s"), t: t, work: t.TempDir()}
		m, dfs := c.MountBy(r.Program(t, "dfsmount"), nil), r.Program(t, "dfs")
		const everything = `for d in . .snapshots/first .snapshots/second; do (cd $d; ` + describe + `); done`
		c.sh(m, dfs, smallFiles)
		files, inodes := c.sh(m, dfs, everything), c.inodesAt(m)
		m, dfs = c.upgradeUnder(r, m), harness.Program(t, "dfs")
		c.awaitBlobs("the small files", func(b fs.BlobsStatus) bool { return b.LiveBytes >= 200*2000 })
		c.same("the files", c.sh(m, dfs, everything), files)

		c.sh(m, dfs, overwrittenImage)
		m.Unmount() // so that no cache has the data
		m.Start(nil)
		reader := c.StartProgram("reader", harness.InDir(m.Dir, "sh", "-ec", `exec 3<.snapshots/kept/image
			dd bs=1 count=1 status=none <&3 >"$0/read"; echo opened
			until [ -e "$0/moved" ]; do sleep 0.1; done; cat <&3 >>"$0/read"; cmp "$0/read" "$0/image"`, c.work)...)
		reader.WaitPrinted(stepTime, "opened")
		c.sh(m, dfs, "$DFS snapshot rm removed")
		c.awaitBlobs("only the needed bytes", func(b fs.BlobsStatus) bool { return b.Bytes < 17<<20 })
		c.sh(m, dfs, "touch $WORK/moved")
		if reader.Wait(stepTime) != 0 {
			t.Errorf("the reader of the snapshot has failed: %s", reader.Output())
		}
		c.sh(m, dfs, "cmp image $WORK/image")
		c.same("the files without caches", c.sh(m, dfs, everything), files)
		c.same("the inodes", c.inodesAt(m), inodes)
		must.Eventually(t, stepTime, func() error { return c.Dfs(c.Addrs(), "fsck").Failure() })
	})
}

func (c *cluster) awaitBlobs(what string, have func(fs.BlobsStatus) bool) {
	c.t.Helper()
	must.Eventually(c.t, stepTime, func() error {
		s, err := c.Status()
		if err == nil && !have(s.Blobs) {
			err = fmt.Errorf("the blobs should have %s: %+v", what, s.Blobs)
		}
		return err
	})
}
