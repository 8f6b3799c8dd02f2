package storage

import (
	"encoding/json"
	"errors"
	"fmt"
	"testing"
	"time"

	"dfs/fs"
	"dfs/test/harness"
	"dfs/test/must"
)

// Most of a file is overwritten or punched out, and a log grows by small synchronous writes. The
// cluster frees the space and joins the pieces, while programs have the files open.
func TestCompaction_FreesTheSpaceOfDeadBytes(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 3, "--compact-every", "1s", "--garbage-grace", "1s", "--sweep-interval", "1s")
	m, other := c.Mount(), c.Mount()
	m.Sh(2*time.Minute, `head -c 40M /dev/urandom > f; sync f
		for mib in $(seq 0 39); do fallocate --punch-hole --offset $((mib*1024*1024+4096)) --length $((1020*1024)) f; done
		sync f; stat -c '%y %z %s' f > before; sha256sum f > sum
		for i in $(seq 200); do head -c 5000 /dev/urandom | dd of=log oflag=append,sync conv=notrunc bs=5000 status=none; done
		sha256sum log >> sum; sync sum before`)
	other.Sh(time.Minute, "sha256sum -c sum") // this mount knows the old extents now
	must.Eventually(t, time.Minute, func() error {
		stored, seen := 0, map[fs.BlobID]bool{} // the files may share blobs
		for file, extents := range map[string]int{"/f": 40, "/log": 8} {
			r := c.Dfs(c.Addrs(), "explain", file, "--json")
			if err := r.Failure(); err != nil {
				return err
			}
			var e fs.Explanation
			if err := json.Unmarshal([]byte(r.Out), &e); err != nil {
				return err
			}
			if len(e.Extents) > extents {
				return fmt.Errorf("%s has %d extents", file, len(e.Extents))
			}
			for _, b := range e.Blobs {
				if !seen[b.ID] {
					seen[b.ID] = true
					stored += int(b.Length)
				}
			}
		}
		if live := 40*4096 + 200*5000; stored > 2*live {
			return fmt.Errorf("%d bytes of files are in %d blobs of %d bytes", live, len(seen), stored)
		}
		return nil
	})
	c.WaitSettled(time.Minute) // the old blobs are gone
	for _, mount := range []*harness.Mount{m, other, c.Mount()} {
		mount.Sh(time.Minute, "sha256sum -c sum && test \"$(stat -c '%y %z %s' f)\" = \"$(cat before)\"")
	}
}

func TestSmallSyncs_LeaveTheMetadataAlsoWhenTheLeaderIsStopped(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 3, "--compact-every", "0")
	m := c.Mount()
	for _, file := range []string{"running", "stopped"} {
		m.Sh(time.Minute, "f="+file+"; dd if=/dev/urandom of=$f oflag=sync bs=5000 count=100; sha256sum $f >> sum")
		if file == "stopped" {
			leader := c.Leader()
			leader.Stop(time.Minute)
			leader.Start()
		}
		must.Eventually(t, time.Minute, func() error {
			var e fs.Explanation
			if err := json.Unmarshal([]byte(c.Dfs(c.Addrs(), "explain", "/"+file, "--json").Out), &e); err != nil {
				return err
			}
			stored := 0
			for _, b := range e.Blobs {
				stored += int(b.Length)
			}
			if stored < 500_000 || len(e.Blobs) > 20 {
				return fmt.Errorf("%s: %d bytes are in %d blobs", file, stored, len(e.Blobs))
			}
			return nil
		})
	}
	c.Mount().Sh(time.Minute, "sha256sum -c sum")
}

func TestSmallFiles_LeaveTheMetadataByTheirPolicyAndNobodyNotices(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 3, "--compact-every", "1s")
	m, other := c.Mount(), c.Mount()
	m.Sh(time.Minute, "mkdir kept scratch; sync .")
	must.Succeed(t, c.Dfs(c.Addrs(), "policy", "set", "/scratch", "--replicas", "1").Failure())
	const describe = "{ sha256sum kept/* scratch/*; stat -c '%n %s %b %y %z' kept/* scratch/*; }"
	before := m.Sh(time.Minute, `for i in $(seq 100); do for d in kept scratch; do head -c $((200+i*30)) /dev/urandom > $d/$i; done; done
		`+describe)
	must.Succeed(t, c.Dfs(c.Addrs(), "snapshot", "create", "s").Failure())
	other.Sh(time.Minute, describe) // this mount has the inline data now
	must.Eventually(t, time.Minute, func() error {
		for file, replicas := range map[string]int{"/kept/1": 3, "/kept/100": 3, "/scratch/1": 1, "/scratch/100": 1} {
			var e fs.Explanation
			r := c.Dfs(c.Addrs(), "explain", file, "--json")
			if err := errors.Join(r.Failure(), json.Unmarshal([]byte(r.Out), &e)); err != nil {
				return err
			}
			if len(e.Blobs) != 1 || len(e.Blobs[0].Replicas) != replicas {
				return fmt.Errorf("%s is in the blobs %+v", file, e.Blobs)
			}
		}
		return nil
	})
	if blobs := c.WaitSettled(time.Minute).Blobs.Count; blobs > 20 {
		t.Errorf("200 files are in %d blobs", blobs)
	}
	for _, mount := range []*harness.Mount{m, other, c.Mount()} {
		for _, dir := range []string{".", ".snapshots/s"} {
			if after := mount.Sh(time.Minute, "cd "+dir+"; "+describe); after != before {
				t.Errorf("%s was\n%s\nand is\n%s", mount.Path(dir), before, after)
			}
		}
	}
}
