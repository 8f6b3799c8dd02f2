package crowd

import (
	"fmt"
	"os"
	"regexp"
	"testing"
	"time"

	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
)

// scene is a cluster with a mount for all users.
type scene struct {
	*harness.Cluster
	t     *testing.T
	mount *harness.Mount
	begin string // of each script
}

// newScene gives scripts the functions dfs, "as UID COMMAND", and "await COMMAND".
func newScene(t *testing.T, c *harness.Cluster, mountEnv ...string) *scene {
	harness.NeedProgram(t, "setpriv")
	if os.Geteuid() != 0 {
		t.Skip("only root can switch to another user")
	}
	s := &scene{Cluster: c, t: t, mount: c.MountWith(mountEnv, "-o", "allow_other")}
	s.begin = fmt.Sprintf(`export DFS_ADDR=%s; D=%q; T=%q; dfs() { "$D" "$@"; }
		as() { u=$1; shift; setpriv --reuid=$u --regid=$u --clear-groups "$@"; }
		await() { until "$@"; do sleep .1; done; }
		`, c.Addrs(), harness.Program(t, "dfs"), t.TempDir())
	s.sh("mkdir -m 777 bucket")
	return s
}

var gateways = []string{"rest", "webdav", "s3"}

// addGateways gives scripts a function for each gateway, such as "s3 NAME -X DELETE", which calls curl
// for a file in the bucket. Each has an account of its own name.
func (s *scene) addGateways() {
	harness.NeedProgram(s.t, "curl")
	urls := []string{s.Nodes[0].URL("/v1/fs"), s.Serve(s.t, "webdav"),
		"--aws-sigv4 aws:amz:us-east-1:s3 -H x-amz-content-sha256:UNSIGNED-PAYLOAD " + s.Serve(s.t, "s3")}
	for i, name := range gateways {
		s.begin += fmt.Sprintf("%s() { f=$1; shift; curl -fsS -o /dev/null -u %[1]s:%s \"$@\" %s/bucket/$f; }\n",
			name, rig.AddAccount(s.t, s.Cluster, "add", name, "--user", "root"), urls[i])
	}
}

func (s *scene) sh(script string) string {
	s.t.Helper()
	return s.mount.Sh(2*time.Minute, s.begin+script)
}

// matches returns an error unless each regular expression matches.
func matches(text string, wants ...string) error {
	for _, want := range wants {
		if !regexp.MustCompile("(?m)" + want).MatchString(text) {
			return fmt.Errorf("no line matches %s in:\n%s", want, text)
		}
	}
	return nil
}
