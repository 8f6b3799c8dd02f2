package chaos

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"dfs/fs"
	"dfs/test/harness"
	"dfs/test/must"
)

// The operator's tasks that say how files are stored.

// ageing keeps data moving from the fast disk to the slow ones.
var ageing = fs.Policy{Class: fs.ClassSSD, OldAfter: 3 * time.Second, OldClass: fs.ClassHDD}

// fromRoot returns the path of a file of the tree from the root of the filesystem.
func fromRoot(name string) string { return path.Join("/", treeDir, name) }

// setPolicy names the directory by its path in a mount.
func (x *operator) setPolicy(dir string, p fs.Policy) {
	x.t.Helper()
	args := []string{"policy", "set", pick(x.chance, x.mounts).Path(fromRoot(dir))}
	for flag, value := range map[string]string{"--replicas": strconv.Itoa(p.Replicas), "--code": p.Code,
		"--compress": p.Compress, "--class": p.Class, "--old-after": p.OldAfter.String(), "--old-class": p.OldClass} {
		if value != "" && value != "0" && value != "0s" {
			args = append(args, flag, value)
		}
	}
	x.dfs(args...)
	x.policies[fromRoot(dir)] = p.Over(x.policies[fromRoot(dir)])
}

func (x *operator) removePolicy(dir string) {
	x.t.Helper()
	x.dfs("policy", "rm", fromRoot(dir))
	delete(x.policies, fromRoot(dir))
}

func samePolicies(list []fs.Quota, want map[string]fs.Policy) error {
	got := map[string]fs.Policy{}
	for _, q := range list {
		got[q.Path] = q.Policy
	}
	if !maps.Equal(got, want) {
		return fmt.Errorf("the policies are %+v, want %+v", got, want)
	}
	return nil
}

// awaitReapedPolicies waits until the leader has reaped the removed directories that have policies.
// Until then these are listed without a path.
func (x *operator) awaitReapedPolicies() {
	must.Eventually(x.t, waitMax, func() error {
		for _, q := range show[[]fs.Quota](x, "policy", "ls") {
			if q.Path == "" {
				return fmt.Errorf("a removed directory still has the policy %+v", q.Policy)
			}
		}
		return nil
	})
}

// awaitPolicies waits until the policies have reached all older files.
func (x *operator) awaitPolicies() {
	x.t.Helper()
	must.Eventually(x.t, waitMax, func() error {
		for _, q := range show[[]fs.Quota](x, "policy", "ls") {
			if q.PolicyPending {
				return fmt.Errorf("the policy of %s is still being applied", q.Path)
			}
		}
		return nil
	})
}

func (x *operator) changePolicy() func() {
	dir := pick(x.chance, userDirs)
	if _, has := x.policies[fromRoot(dir)]; has && x.chance.IntN(3) == 0 {
		x.removePolicy(dir)
	} else {
		x.setPolicy(dir, pick(x.chance, []fs.Policy{{Replicas: 2}, {Replicas: 3}, {Compress: fs.PolicyOn},
			{Replicas: 2, Compress: fs.PolicyOff}, {Code: "2+2"}, {Code: fs.PolicyOff},
			ageing, {Class: fs.ClassHDD}, {Class: fs.ClassSSD, OldAfter: time.Hour}}))
	}
	return x.awaitPolicies
}

// blobs returns the blobs of a file. It is not known to each node at once.
func (x *operator) blobs(name string) ([]fs.BlobOrigin, error) {
	r := x.command("explain", name, "--json").Exec()
	if err := r.Failure(); err != nil {
		return nil, err
	}
	return decode[fs.Explanation](x.t, r).Blobs, nil
}

// awaitBlobs waits until a file has blobs, and they are as wanted.
func (x *operator) awaitBlobs(name, what string, are func([]fs.BlobOrigin) bool) {
	x.t.Helper()
	must.Eventually(x.t, waitMax, func() error {
		list, err := x.blobs(name)
		if err == nil && (len(list) == 0 || !are(list)) {
			err = fmt.Errorf("the blobs of %s are not %s: %+v", name, what, list)
		}
		return err
	})
}

// lowerReplicas copies a file to a directory with one replica, and deletes the original, which a
// snapshot keeps. Its data must keep its replicas. At the end all data has at least two again.
func (x *operator) lowerReplicas() func() {
	original, copied, own := x.tree.newName("b", "original"), x.tree.newName("scratch", "copy"), x.tree.newName("scratch", "own")
	x.tree.create(original, 300<<10)
	snapshot := x.snapshot("before-cleanup")
	x.tree.clone(original, copied)
	x.tree.remove(original)
	x.tree.create(own, 300<<10)
	x.setPolicy("scratch", fs.Policy{Replicas: 1})
	return func() {
		x.awaitPolicies()
		x.awaitBlobs(fromRoot(own), "single", func(list []fs.BlobOrigin) bool { return len(list[0].Replicas) == 1 })
		kept, err := x.blobs(path.Join("/", fs.SnapshotDir, snapshot, treeDir, original))
		x.must(err)
		if len(kept) == 0 || slices.ContainsFunc(kept, func(b fs.BlobOrigin) bool { return b.Wanted < 2 }) {
			x.t.Fatalf("round %d: the blobs of %s in the snapshot %s: %+v", x.round, original, snapshot, kept)
		}
		x.tree.remove(copied)
		x.tree.remove(own) // automatic snapshots may still have it
		x.setPolicy("scratch", fs.Policy{Replicas: 2})
		x.awaitPolicies()
	}
}

// code has new files erasure-coded. They stay until the next time.
func (x *operator) code() func() {
	for _, name := range slices.Sorted(maps.Keys(x.tree.files)) {
		if path.Dir(name) == "cold" && x.chance.IntN(3) > 0 {
			x.tree.remove(name)
		}
	}
	x.setPolicy("cold", fs.Policy{Code: "2+2"})
	name := x.tree.newName("cold", "archive")
	x.tree.create(name, 8<<20)
	return func() {
		x.awaitBlobs(fromRoot(name), "erasure-coded", func(list []fs.BlobOrigin) bool {
			return slices.ContainsFunc(list, func(b fs.BlobOrigin) bool { return !b.Stripe.IsZero() })
		})
	}
}

// compact writes a file in small pieces, which the cluster must join. Then users may change it.
func (x *operator) compact() func() {
	const pieces, piece = 16, 70 << 10 // smaller ones would go to the metadata
	name := x.tree.newName("b", "log")
	x.tree.write(name, 0, pieces*piece, piece)
	return func() {
		x.awaitBlobs(fromRoot(name), "joined", func(list []fs.BlobOrigin) bool { return len(list) <= pieces/2 })
		x.tree.rename(name, x.tree.newName("b", userFile))
	}
}

// setQuota has a directory counted while it changes. Then the usage must be right, and the limit must
// hold.
func (x *operator) setQuota() func() {
	name := pick(x.chance, []string{"a/inner", "b"}) // no other quota or policy is inside these
	dir := fromRoot(name)
	x.dfs("quota", "set", dir, "--bytes", "1GiB")
	return func() {
		inodes, least, most := uint64(1), uint64(0), uint64(0)
		for other, f := range x.tree.files {
			if strings.HasPrefix(other, name+"/") {
				inodes, least, most = inodes+1, least+uint64(len(f.data)-bytes.Count(f.data, []byte{0})), most+uint64(len(f.data))
			}
		}
		must.Eventually(x.t, waitMax, func() error {
			list := show[[]fs.Quota](x, "quota", "ls")
			if !slices.ContainsFunc(list, func(q fs.Quota) bool {
				return q.Path == dir && q.State == fs.QuotaCounted && q.Used.Inodes == inodes && least <= q.Used.Bytes &&
					q.Used.Bytes <= most
			}) {
				return fmt.Errorf("%s has %d inodes with %d to %d bytes, but the quotas are %+v", dir, inodes, least, most, list)
			}
			return nil
		})
		x.dfs("quota", "set", dir, "--inodes", fmt.Sprint(inodes))
		r := harness.Command{Argv: []string{"touch", pick(x.chance, x.mounts).Path(dir + "/more")},
			Env: []string{"LC_ALL=C"}}.Exec()
		if !strings.Contains(r.Err, "quota exceeded") {
			x.t.Fatalf("round %d: one more file in %s: %v", x.round, dir, cmp.Or(r.Err, "no error"))
		}
		x.dfs("quota", "rm", dir)
	}
}
