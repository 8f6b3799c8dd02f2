package frontends

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

// Programs that speak WebDAV, S3 and REST use the same files as a mount.
func TestServe_AllProtocolsAndAMountAreOneFilesystem(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "rclone", "curl")
	c := harness.StartCluster(t, 3)
	m := c.Mount()
	begin := remotes(c, "tester", rig.AddAccount(t, c, "add", "tester", "--user", "root"), c.Serve(t, "webdav"), c.Serve(t, "s3"))
	sh := func(script string) string { t.Helper(); return harness.Shell(t, 2*time.Minute, c.Dir, begin+script) }

	useWebDAV(t, m, filepath.Join(c.Dir, "webdav"), sh)
	useS3(t, m, filepath.Join(c.Dir, "s3"), sh)

	// Each protocol changes the same file, and all others see it at once.
	file, tags := c.Nodes[1].URL("/v1/fs/bucket/f"), map[string]bool{}
	for i, write := range []string{"echo %d | rclone rcat s3:bucket/f", "echo %d | rclone rcat dav:bucket/f",
		"echo %d | curl -sSf -T - " + file} {
		sh(fmt.Sprintf(write, i))
		want := fmt.Sprintln(i)
		if got := sh("rclone cat s3:bucket/f; rclone cat dav:bucket/f; curl -sSf "+file) + m.Sh(time.Minute,
			"cat bucket/f"); got != strings.Repeat(want, 4) {
			t.Errorf("after %s: %q", write, got)
		}
		tags[sh("curl -sSfI "+file+" | grep -i ^etag")] = true
	}
	if len(tags) != 3 {
		t.Errorf("three versions of a file have the ETags %v", tags)
	}
}

// remotes returns the beginning of a script that uses two remotes of rclone, dav and s3, with an account.
func remotes(c *harness.Cluster, name, secret, webdav, s3 string) string {
	return strings.Join([]string{
		"unset AWS_CA_BUNDLE; S=" + secret + "; export RCLONE_RETRIES=1 RCLONE_CONFIG=" + filepath.Join(c.Dir, "rclone.conf"),
		"RCLONE_CONFIG_DAV_TYPE=webdav RCLONE_CONFIG_DAV_VENDOR=owncloud RCLONE_CONFIG_DAV_URL=http://" + webdav,
		"RCLONE_CONFIG_DAV_USER=" + name + " RCLONE_CONFIG_DAV_PASS=$(rclone obscure $S)",
		"RCLONE_CONFIG_S3_TYPE=s3 RCLONE_CONFIG_S3_PROVIDER=Other RCLONE_CONFIG_S3_ENDPOINT=http://" + s3,
		"RCLONE_CONFIG_S3_ACCESS_KEY_ID=" + name + " RCLONE_CONFIG_S3_SECRET_ACCESS_KEY=$S\n",
	}, " ")
}

// An account is limited to a directory and has the permissions of a user, whatever protocol it uses.
// When it is removed, it stops working on all machines, also for programs that keep their
// connections.
func TestAccount_HasTheSameRightsEverywhereUntilItIsRemoved(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "rclone", "curl")
	c := harness.StartCluster(t, 3)
	m := c.Mount()
	m.Sh(time.Minute, `mkdir -p team/bucket/drop; chmod 777 team/bucket/drop
		echo inside >team/bucket/f; echo private >team/bucket/private; chmod 600 team/bucket/private; echo outside >outside`)
	secret := rig.AddAccount(t, c, "add", "alice", "--user", "nobody", "--directory", "/team")
	webdav, s3 := c.Serve(t, "webdav"), c.Serve(t, "s3")
	begin := remotes(c, "alice", secret, webdav, s3)
	for protocol, commands := range map[string][2]string{
		"WebDAV": {"rclone cat dav:%s", "echo new | rclone rcat dav:%s"},
		"S3":     {"rclone cat s3:%s", "echo new | rclone rcat s3:%s"},
		"REST": {"curl -sSf -u alice:$S " + c.Nodes[1].URL("/v1/fs/%s"),
			"echo new | curl -sSf -u alice:$S -T - " + c.Nodes[1].URL("/v1/fs/%s")},
	} {
		read, write := func(path string) string { return fmt.Sprintf(commands[0], path) }, func(path string) string {
			return fmt.Sprintf(commands[1], path)
		}
		got := harness.Shell(t, 2*time.Minute, c.Dir, begin+strings.Join([]string{
			"set +e", read("bucket/f"), read("bucket/private"), read("outside"), read("../outside"),
			write("bucket/f") + " && echo can write everywhere",
			write("bucket/drop/"+protocol) + " || echo cannot write", read("bucket/drop/" + protocol), "true",
		}, "\n"))
		if got != "inside\nnew\n" {
			t.Errorf("%s: %q", protocol, got)
		}
	}
	if got := m.Sh(time.Minute, "cat team/bucket/f; stat -c %u team/bucket/drop/*"); got != "inside\n65534\n65534\n65534\n" {
		t.Errorf("the files and their owners: %q", got)
	}

	client := &http.Client{Transport: &http.Transport{}}
	defer client.CloseIdleConnections()
	open := []string{c.Nodes[0].URL("/v1/fs/bucket/f"), c.Nodes[2].URL("/v1/fs/bucket/f"), "http://" + webdav + "/bucket/f"}
	statuses := func() string {
		var all []int
		for _, url := range open {
			r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
			if err != nil {
				t.Fatal(err)
			}
			r.SetBasicAuth("alice", secret)
			a, err := client.Do(r)
			if err == nil {
				_, err = io.Copy(io.Discard, a.Body)
				err = errors.Join(err, a.Body.Close())
			}
			if err != nil {
				t.Fatal(err)
			}
			all = append(all, a.StatusCode)
		}
		return fmt.Sprint(all)
	}
	if got := statuses(); got != "[200 200 200]" {
		t.Errorf("before the removal: %s", got)
	}
	rig.AddAccount(t, c, "rm", "alice")
	must.Eventually(t, time.Minute, func() error {
		if got := statuses(); got != "[401 401 401]" {
			return errors.New("after the removal: " + got)
		}
		return nil
	})
	if got := harness.Shell(t, time.Minute, c.Dir, begin+"rclone lsf s3:bucket || echo refused"); got != "refused\n" {
		t.Errorf("S3 after the removal: %q", got)
	}
}

func useWebDAV(t *testing.T, m *harness.Mount, local string, sh func(string) string) {
	t.Helper()
	sh(`mkdir -p webdav/many webdav/d/e
		for i in $(seq 30); do echo $i >webdav/many/$i; done
		head -c 20M /dev/urandom >"webdav/d/big file"; : >webdav/d/e/empty
		rclone copy --transfers 8 webdav dav:t`)
	// The contents and the times are those of the originals.
	m.Sh(time.Minute, fmt.Sprintf(`diff -r %[1]s t; test "$(stat -c %%Y t/many/7)" = "$(stat -c %%Y %[1]s/many/7)"`, local))
	sh(`rclone copy dav:t back; diff -r webdav back
		rclone cat --offset 1000000 --count 1000 "dav:t/d/big file" >part; tail -c +1000001 "webdav/d/big file" | head -c 1000 | cmp - part`)

	m.Sh(time.Minute, "echo changed >t/many/7; rm t/many/8; mv t/d t/moved")
	if got := sh("rclone cat dav:t/many/7; rclone lsf dav:t/many | wc -l; rclone lsf dav:t/moved"); got != "changed\n29\nbig file\ne/\n" {
		t.Errorf("got %q", got)
	}
	sh(`rclone moveto dav:t/moved "dav:t/d"; rclone copyto "dav:t/d/big file" dav:t/copy; rclone delete dav:t/many; rclone purge dav:t/d/e`)
	m.Sh(time.Minute, `cmp t/copy "`+local+`/d/big file"; cmp t/copy "t/d/big file"; test ! -e t/d/e; test -z "$(ls t/many)"`)
}

func useS3(t *testing.T, m *harness.Mount, local string, sh func(string) string) {
	t.Helper()
	// Small objects in parallel, and one in parts.
	sh(`mkdir -p s3/many s3/d/e
		for i in $(seq 100); do echo $i >s3/many/$i; done
		head -c 20M /dev/urandom >"s3/d/big file"
		rclone copy --transfers 32 --s3-upload-cutoff 5M --s3-chunk-size 5M s3 s3:bucket/t`)
	m.Sh(time.Minute, fmt.Sprintf(`diff -r -x e %[1]s bucket/t; test "$(stat -c %%y bucket/t/many/7)" = "$(stat -c %%y %[1]s/many/7)"`, local))
	sh(`rclone check s3 s3:bucket/t
		rclone cat --offset 5242000 --count 2000 "s3:bucket/t/d/big file" >part; tail -c +5242001 "s3/d/big file" | head -c 2000 | cmp - part`)

	m.Sh(time.Minute, "echo changed >bucket/t/many/7; rm bucket/t/many/8; mv bucket/t/d bucket/t/moved")
	if got := sh("rclone cat s3:bucket/t/many/7; rclone lsf s3:bucket/t/many | wc -l; rclone lsf s3:bucket/t/moved"); got != "changed\n99\nbig file\n" {
		t.Errorf("got %q", got)
	}
	sh(`rclone moveto "s3:bucket/t/moved/big file" s3:bucket/new/big; rclone delete s3:bucket/t`)
	m.Sh(time.Minute, `cmp bucket/new/big "`+local+`/d/big file"; test "$(ls bucket)" = new`)
}
