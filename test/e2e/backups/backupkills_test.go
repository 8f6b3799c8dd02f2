package backups

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"dfs/test/dice"
	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

var backupKills = flag.Int("backup.kills", 3, "how often a backup, a restore and a mirror are each killed")

// badStorage returns the variable for a proxy before an S3 server. Now and then it fails, hangs, breaks
// off or lies, but not twice in a row for one object.
func badStorage(t *testing.T, s *harness.S3) string {
	name, address, _ := strings.Cut(s.Env[0], "=")
	to, err := url.Parse(address)
	if err != nil {
		t.Fatal(err)
	}
	var spoiled sync.Map
	proxy := httptest.NewServer(&httputil.ReverseProxy{ErrorLog: log.New(io.Discard, "", 0),
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(to)
			r.Out.Host = r.In.Host // it is signed
		},
		ModifyResponse: func(r *http.Response) error {
			path := r.Request.URL.Path
			if _, before := spoiled.LoadAndDelete(path); before || dice.N(8) > 0 {
				return nil
			}
			spoiled.Store(path, true)
			return spoil(r)
		}})
	t.Cleanup(proxy.Close)
	return name + "=" + proxy.URL
}

func spoil(r *http.Response) error {
	body, err := io.ReadAll(r.Body)
	_ = r.Body.Close() // it was only read
	isData := slices.ContainsFunc([]string{"/blobs/", "/metadata/", "/pieces/"},
		func(dir string) bool { return strings.Contains(r.Request.URL.Path, dir) })
	switch kind := dice.N(4); {
	case kind == 0 || !isData || r.Request.Method != http.MethodGet || len(body) == 0:
		time.Sleep(dice.N(time.Second))
		return errors.New("the proxy answers 502")
	case kind == 1:
		body[dice.N(len(body))] ^= 1
	case kind == 2:
		body = body[:dice.N(len(body))]
	default:
		r.StatusCode, r.Header, body = http.StatusNotFound, http.Header{}, []byte("<Error><Code>NoSuchKey</Code></Error>")
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	return err
}

// killAtRandom starts a command, and kills it some time after it has got its lock or pin. It returns
// false if the command has succeeded before.
func killAtRandom(t *testing.T, c *harness.Cluster, locks string, args ...string) bool {
	t.Helper()
	p := c.StartDfs(fmt.Sprint(args[0], dice.Rand().Uint32()), c.Addrs(), args...)
	must.Eventually(t, time.Minute, func() error {
		if own, _ := filepath.Glob(fmt.Sprintf("%s/*-%d-*", locks, p.PID())); own == nil && p.Alive() {
			return errors.New("the command has no lock")
		}
		return nil
	})
	time.Sleep(dice.N(200 * time.Millisecond << dice.N(4)))
	p.Kill()
	code := p.Wait(time.Minute)
	if code == 1 || code == 2 {
		t.Fatalf("dfs %s: %s", args[0], p.Output())
	}
	return code != 0
}

func TestBackupAndRestore_SurviveKillsAndABadStorage(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "getfattr", "getfacl")
	s3, temp, key := harness.StartS3(t), t.TempDir(), filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(key, []byte(strings.Repeat("7", 64)+"\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	const place = "s3://" + harness.S3Bucket + "/dfs"
	locks := filepath.Join(s3.Dir, harness.S3Bucket, "dfs/locks")
	old := harness.StartCluster(t, 1, "--encryption-key", key)
	if r := old.Dfs(old.Addrs(), "backup", t.TempDir()); r.Code != 0 || !strings.Contains(r.Err, "NOT ENCRYPTED") {
		t.Errorf("a plain backup: %+v", r)
	}
	old.CommandEnv = slices.Concat(s3.Env, []string{badStorage(t, s3), "TMPDIR=" + temp})
	m := old.Mount()
	m.Sh(time.Minute, "cp -r /usr/include/linux d; ln d/fs.h link; setfattr -n user.a -v b link; head -c 20M /dev/urandom > large")
	var versions []string // of the large file, since the last backup that has succeeded
	for kills := 0; kills < *backupKills; {
		m.Sh(time.Minute, fmt.Sprintf("dd if=/dev/urandom of=large bs=300k count=1 seek=%d conv=notrunc", dice.N(100)))
		versions = append(versions, m.Sh(time.Minute, "sha256sum < large"))
		if killAtRandom(t, old, locks, "backup", place, "--key-file", key, "--keep", "2") {
			kills++
			restoreAfterKill(t, old, m, s3, versions, place, key, kills == 1)
		} else {
			versions = versions[len(versions)-1:]
		}
	}
	rig.Operate(t, old, 0, "backup", place, "--key-file", key)
	want := m.Sh(time.Minute, manifest)
	for kills := 0; kills < *backupKills && !t.Failed(); {
		t.Run("restore", func(t *testing.T) {
			c := harness.StartClusterNamed(t, "m", 1)
			c.CommandEnv = append(slices.Clone(old.CommandEnv), "DFS_BACKUP_PASSPHRASE="+strings.Repeat("7", 64))
			kills += restoreWithKills(t, c, place, filepath.Join(locks, "../readers"), min(3, *backupKills-kills), want)
		})
	}
	if left, err := os.ReadDir(temp); err != nil || len(left) > 0 {
		t.Errorf("the temporary directory has %v, %v", left, err)
	}
}

// restoreAfterKill checks that the place, as a killed backup has left it, gives one of the versions
// of the large file. Only after the first kill may it have no backup yet, and then it gets one.
func restoreAfterKill(t *testing.T, c *harness.Cluster, m *harness.Mount, s3 *harness.S3, versions []string,
	place, key string, first bool) {
	defer func(env []string) { c.CommandEnv = env }(c.CommandEnv)
	c.CommandEnv = s3.Env // the faults of the storage take time, and the last restore meets them
	if dumps, _ := filepath.Glob(filepath.Join(s3.Dir, harness.S3Bucket, "dfs/metadata/*")); first && dumps == nil {
		rig.Operate(t, c, 0, "backup", place, "--key-file", key)
	}
	rig.Operate(t, c, 0, "restore", place, "--key-file", key, "--path", "/large", "--to", "/restored")
	if got := m.Sh(time.Minute, "sha256sum < restored; rm restored"); !slices.Contains(versions, got) {
		t.Errorf("the restored file has the checksum %q, want one of %q", got, versions)
	}
}

func restoreWithKills(t *testing.T, c *harness.Cluster, place, pins string, killsMax int, want string) (kills int) {
	m := c.Mount()
	for names := ""; names == "" || strings.Contains(names, ".dfs-restore-"); {
		if kills == killsMax {
			rig.Operate(t, c, 0, "restore", place)
		} else if killAtRandom(t, c, pins, "restore", place) {
			kills++
		}
		names = m.Sh(time.Minute, "ls -A")
		for _, report := range []string{"status", "doctor"} {
			if r := c.Dfs(c.Addrs(), report); strings.Contains(r.Out, "RESTORE UNFINISHED") != strings.Contains(names, ".dfs-restore-") {
				t.Errorf("the root has %q, and dfs %s says\n%s", names, report, r.Out)
			}
		}
		t.Logf("after %d kills the root has %q", kills, names)
	}
	if got := m.Sh(time.Minute, manifest); got != want {
		t.Errorf("the restored files differ:\n%s", differences(want, got))
	}
	rig.Operate(t, c, 0, "fsck")
	return kills
}

// The test is not parallel, because deriving its keys takes about 15 s of processor time.
func TestRestore_GoesOnWithANewKeyAndANewLeader(t *testing.T) {
	old, c, dir := harness.StartCluster(t, 1), harness.StartClusterNamed(t, "m", 3), t.TempDir()
	want := old.Mount().Sh(time.Minute, "cp -r /usr/include/linux d; setfattr -n user.a d; head -c 40M /dev/urandom > large\n"+manifest)
	harness.Shell(t, time.Minute, dir, "dfs="+harness.Program(t, "dfs")+`
		printf '%064d' 1 > old; printf '%064d\n' 2 > new; printf '\357\273\277%064d\r\n' 2 > new.windows
		$dfs backup place --key-file old --addr `+old.Addrs()+`
		$dfs backup key add place new --key-file old
		$dfs backup key rm place --key-file new $($dfs backup key ls place --key-file new | grep -v given | cut -d ' ' -f 1)
		! $dfs backup verify place --key-file old`)
	p := c.StartDfs("restore", c.Addrs(), "restore", filepath.Join(dir, "place"), "--key-file", filepath.Join(dir, "new.windows"))
	leader := c.Leader()
	must.Eventually(t, time.Minute, func() error {
		if s, err := c.Status(); err != nil || s.Inodes == 1 {
			return errors.Join(err, errors.New("the restore has not begun: "+p.Output()))
		}
		return nil
	})
	leader.Kill()
	if code := p.Wait(2 * time.Minute); code != 0 {
		t.Fatalf("dfs restore: %s", p.Output())
	}
	if got := c.Mount().Sh(time.Minute, manifest); got != want {
		t.Errorf("the restored files differ:\n%s", differences(want, got))
	}
}
