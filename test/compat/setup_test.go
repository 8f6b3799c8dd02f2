package compat

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"dfs/raftmeta/state"
	"dfs/test/harness"
)

// TestClusterOfInitAndJoin_IsUpgradedWithAllItsServices follows the steps of docs/upgrades.md, and
// those of the changelog.
func TestClusterOfInitAndJoin_IsUpgradedWithAllItsServices(t *testing.T) {
	withNewestRelease(t, func(t *testing.T, r *harness.Release) {
		s := newSite(t, r)
		s.work()
		s.checkMirror()
		oldBackup := s.awaitBackup()

		s.stepsBeforeTheUpgrade()
		s.install(s.a)
		s.work()
		s.a.Await("dfs node ok-to-stop b")
		s.install(s.b)
		s.install(s.mirror)
		s.work()
		s.checkMirror()
		s.b.Await("dfs node ok-to-stop c")
		s.install(s.c)
		s.awaitNewestLevel()
		s.work() // with the release's mount, S3 server and command
		s.install(s.client)
		s.install(s.ops)
		s.stepsAfterTheUpgrade()

		s.checkEverything(oldBackup)
	})
}

// stepsBeforeTheUpgrade has the steps of the changelog that come before the first node is upgraded.
func (s *site) stepsBeforeTheUpgrade() {
	s.t.Helper()
	s.ops.Run("dfs account rm all; dfs account add all --user root >/var/secrets/all")
	s.ops.CopyTo(s.client, "/var/secrets", "/var/secrets")
}

// stepsAfterTheUpgrade has the steps of the changelog that come after the last machine is upgraded.
func (s *site) stepsAfterTheUpgrade() {
	s.t.Helper()
	s.ops.Run("dfs ca refresh")
	s.ops.Await(`dfs machine ls >/var/machines
		for name in a b c client ops gateway mirror; do grep "^$name " /var/machines; done`)
	s.client.Run("chmod -R go-rwx /var/log/dfs")
}

// awaitBackup waits until the service has made a backup that began after the call, and returns its
// name, which is that time.
func (s *site) awaitBackup() string {
	s.t.Helper()
	const newest = `dfs backup ls /var/backups | grep -o '^20[^ ]*Z' | tail -n 1`
	s.b.Await(fmt.Sprintf(`expr "$(%s)" '>' %s`, newest, time.Now().UTC().Format("2006-01-02T15-04-05.000Z")))
	return strings.TrimSpace(s.b.Run(newest))
}

func (s *site) awaitNewestLevel() {
	s.t.Helper()
	s.c.Await(fmt.Sprintf(`dfs status --json | grep -E '"Level": *%d\b'; dfs node ok-to-stop --each`, state.NewestLevel))
}

// checkEverything uses each part of an upgraded site. oldBackup was made after the first round of work.
func (s *site) checkEverything(oldBackup string) {
	s.t.Helper()
	s.work()
	s.checkMirror()

	// The files of "dfs init" and "dfs join" still serve the daily timer, and a reboot.
	for _, m := range []*harness.Machine{s.a, s.b, s.c, s.client, s.ops} {
		m.Run("dfs ca refresh; dfs ls /data")
	}
	s.client.Run("umount /mnt/dfs; mount /mnt/dfs")
	s.restart(s.client, "dfs-s3")
	s.work()

	s.awaitBackup()
	s.b.Run(fmt.Sprintf(`dfs backup verify /var/backups
		dfs restore /var/backups --backup %s --path /data --to /old; dfs restore /var/backups --path /data --to /new`, oldBackup))
	s.client.Run("cd /mnt/dfs; diff -r data new; cmp old/1 data/1; cmp old/alice/bucket/1 data/1; test ! -e old/2")

	late := s.newMachine("late", filepath.Dir(harness.Program(s.t, "dfs")))
	late.Run(joinCommand.FindString(s.ops.Run("dfs join-token --command --role mount")) +
		"; mount /mnt/dfs; seq 200000 | cmp - /mnt/dfs/data/1")
	s.ops.Await("dfs fsck")
}
