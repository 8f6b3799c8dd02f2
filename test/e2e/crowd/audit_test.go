package crowd

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"dfs/blob/blobrpc"
	"dfs/cluster"
	"dfs/fs"
	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

func awaitLines(t *testing.T, path string, wants ...string) (text string) {
	t.Helper()
	must.Eventually(t, time.Minute, func() error {
		text = string(must.Get(os.ReadFile(path)))
		return matches(text, wants...)
	})
	return text
}

func TestTrashAndAuditLog_NameWhoDidItOnEachFrontEnd(t *testing.T) {
	harness.Parallel(t)
	log := filepath.Join(t.TempDir(), "audit.log")
	s := newScene(t, harness.StartCluster(t, 1, "--audit-log", log))
	s.addGateways()
	listed := s.sh(`cd bucket; await dfs trash ls; mkdir -p tree/sub; touch a b c old rest webdav s3 tree/sub/f "$(printf 'x\377\n.')"
		ln a link; as 4711 rm -f a; as 4712 rm -f b; as 4713 mv -f c old; dfs rm -r ./tree
		as 4711 sh -c 'echo data >new; chmod 600 new'; chown 4712 new
		for g in rest webdav s3; do $g $g -X DELETE; $g by-$g -T /etc/passwd; done
		mkdir many; (cd many; seq 1000 | xargs touch; seq 1000 | xargs rm; dfs trash ls | grep -c root@)
		dfs quota set --user 4711 1GiB; dfs snapshot create one; dfs scrub --now >/dev/null; dfs trash ls`)
	must.Succeed(t, matches(listed, ` a +4711@.`, ` b +4712@.`, ` old +4713@.`, ` tree/ +root@.`, `^1000$`,
		` rest +account rest$`, ` webdav +account webdav$`, ` s3 +account s3$`))
	must.Eventually(t, time.Minute, func() error {
		_, page := rig.HTTPGet(t, s.Nodes[0].URL("/v1/past/bucket/.snapshots/.trash/tree/sub?list"))
		return matches(page, `"name":"f".*"deleted_by":{"user":"root","host":".`)
	})

	secret := rig.AddAccount(t, s.Cluster, "add", "last", "--user", "root")
	wants := []string{`"unlink","path":"/bucket/a",.*"uid":4711,"host":".`, `"unlink","path":"/bucket/b",.*"uid":4712,`,
		`"rename","path":"/bucket/c","to":"/bucket/old",.*replaces.*"uid":4713,`, `"remove-tree","path":"/bucket/tree",.*"uid":0,`,
		`"create","path":"/bucket/new",.*"uid":4711,`, `"rights","path":"/bucket/new",.*mode 0600, owner 4711:4711","uid":4711,`,
		`"rights","path":"/bucket/new",.*owner 4712:4711","uid":0,`, `"path_base64":"L2J1Y2tldC94/wou"`}
	for _, g := range gateways {
		wants = append(wants, fmt.Sprintf(`"unlink","path":"/bucket/%s",.*"account":"%[1]s"`, g),
			fmt.Sprintf(`"/bucket/by-%s",.*"account":"%[1]s"`, g))
	}
	for _, act := range []string{`"quota-set","name":"user 4711"`, `"snapshot-create","name":"one"`, `"scrub"`, `"account-add","name":"last"`} {
		wants = append(wants, `^{"time":"2.*`+act+`.*"operator":".+","peer":"127\.`)
	}
	if text := awaitLines(t, log, wants...); strings.Contains(text, secret) || strings.Contains(text, `"gap"`) {
		t.Errorf("the log has a secret or a gap:\n%s", text)
	}
}

func TestAuditLog_HasNoGapAfterAChangeOfLeaderOrARestart(t *testing.T) {
	harness.Parallel(t)
	c, dir := harness.StartCluster(t, 3), t.TempDir()
	logOf := func(n *harness.Node) string { return filepath.Join(dir, n.Name) }
	for _, n := range c.Nodes {
		n.Stop(time.Minute)
		n.Flags = append(n.Flags, "--audit-log", logOf(n))
		n.Start()
		c.WaitFormed(3)
	}
	m, first := c.Mount(), c.Leader()
	m.Sh(time.Minute, "seq 100 | xargs mkdir; sync .")
	first.Stop(time.Minute)
	m.Sh(time.Minute, "seq 101 200 | xargs mkdir; sync .")
	first.Start()
	c.WaitFormed(3)
	killed := c.Leader()
	m.Sh(time.Minute, "seq 201 300 | xargs mkdir")
	killed.Kill()
	m.Sh(time.Minute, "seq 301 400 | xargs mkdir; sync .")
	var same string
	for _, n := range []*harness.Node{c.After(killed), c.After(c.After(killed))} {
		_, lines, _ := strings.Cut(awaitLines(t, logOf(n), `\A.*"gap".*the log begins here`, `"/400".*\n`), "\n")
		if strings.Count(lines, "\n") != 400 || strings.Count(lines, `"mkdir"`) != 400 || same != "" && same != lines {
			t.Errorf("node %s has:\n%s", n.Name, lines)
		}
		same = lines
	}
}

func TestAuditLog_HasTheRepairsOfOperatorsButNotThoseOfNodes(t *testing.T) {
	harness.Parallel(t)
	c, log := harness.StartCluster(t, 3), filepath.Join(t.TempDir(), "audit.log")
	logging, lacking := c.Follower(), c.Leader()
	logging.Stop(time.Minute)
	logging.Flags = append(logging.Flags, "--audit-log", log)
	logging.Start()
	c.WaitFormed(3)
	c.Mount().Sh(time.Minute, "for f in a b; do head -c 1M /dev/urandom >$f; sync $f; done")
	c.WaitSettled(time.Minute)
	meta, id := harness.DialMeta(t, c.Addrs()), fs.NodeID(lacking.Name)
	blobs := must.Get(meta.Blobs(t.Context(), fs.BlobID{}, 2))

	dialer := cluster.NewDialer(cluster.DialerConfig{})
	defer func() { must.Succeed(t, dialer.Close()) }()
	store := blobrpc.NewClient(must.Get(dialer.DialGRPC(lacking.RPC)), id)
	must.Succeed(t, store.Delete(t.Context(), []fs.BlobID{blobs[0].ID}))
	rig.Operate(t, c, 0, "fsck", "--repair")
	must.Succeed(t, meta.GiveUpReplicas(t.Context(), id, []fs.BlobID{blobs[1].ID})) // as a node does
	rig.Operate(t, c, 0, "snapshot", "create", "last")

	text := awaitLines(t, log, fmt.Sprintf(`"fsck-repair","name":"blob %s".*%s.*"operator":".`, blobs[0].ID, id), `"last"`)
	if strings.Count(text, "fsck-repair") != 1 {
		t.Errorf("the log has other repairs, too:\n%s", text)
	}
}

func TestAuditLog_HasReplacedFilesAndAllNamesOfAHardLink(t *testing.T) {
	harness.Parallel(t)
	log := filepath.Join(t.TempDir(), "audit.log")
	s := newScene(t, harness.StartCluster(t, 1, "--audit-log", log))
	s.addGateways()
	s.sh(`cd bucket; await dfs trash ls; mkdir sub; umask 0; seq 9000 | tee rest webdav s3 shell short long a >/dev/null
		ln a b; ln a sub/c; dfs sync .; chmod 600 b
		as 4711 sh -c 'echo new >shell; echo new >fresh'; as 4712 truncate -s 5 short; truncate -s 1M long
		as 4713 sh -c 'echo newer >shell'
		for g in rest webdav s3; do $g $g -T /etc/passwd; done; rm -r sub; mkdir last`)
	wants := []string{`"replace","path":"/bucket/shell",.*"uid":4711,`, `"replace","path":"/bucket/shell",.*"uid":4713,`,
		`"truncate","path":"/bucket/short",.*to 5 bytes","uid":4712,`, `"unlink","path":"/bucket/sub/c"`, `/last"`}
	for _, name := range []string{"a", "b", "sub/c"} {
		wants = append(wants, `"rights","path":"/bucket/`+name+`",.*"links":3,.*mode 0600`)
	}
	for _, g := range gateways {
		wants = append(wants, fmt.Sprintf(`"replace","path":"/bucket/%s",.*"account":"%[1]s"`, g))
	}
	text := awaitLines(t, log, wants...)
	if strings.Count(text, "/long") != 1 || strings.Count(text, "/fresh") != 1 {
		t.Errorf("a file that has lost no content has more lines than its creation:\n%s", text)
	}
}
