package main

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"dfs/cluster/pki"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/config"
	"dfs/cmd/internal/mountpath"
	"dfs/fs"
)

// flagsOf returns the flags as a subcommand would find them.
func flagsOf(t *testing.T, env []string, args ...string) *pflag.FlagSet {
	t.Helper()
	root := command(env)
	cmd, _, err := root.Find(args)
	if err != nil {
		t.Fatal(err)
	}
	cmd.RunE = func(*cobra.Command, []string) error { return nil }
	if errs := new(strings.Builder); cli.Main(root, args, io.Discard, errs) != 0 {
		t.Fatal(errs)
	}
	return cmd.Flags()
}

func TestNumbers_WithLeadingZerosAreDecimal(t *testing.T) {
	for text, want := range map[string]string{"010": "10", "009": "9", "0": "0", "00": "0", "100": "100", "0x10": "16"} {
		if got := flagsOf(t, nil, "quota", "set", "/d", "--inodes", text).Lookup("inodes").Value.String(); got != want {
			t.Errorf("--inodes %s: %s", text, got)
		}
	}
}

func TestPolicy_IgnoresTheEnvironmentOfANode(t *testing.T) {
	flags := flagsOf(t, []string{"DFS_REPLICAS=1", "DFS_PLACEMENT=weighted"}, "policy", "set", "/d", "--compress", "on")
	if flags.Changed("replicas") || flags.Changed("placement") {
		t.Error("the policy gets settings that were not given")
	}
}

func TestFileCommands_AskTheNodesOfAddr(t *testing.T) {
	for args, want := range map[string][]string{
		"":                            {"127.0.0.1:7480"},
		"--addr a,b:7400":             {"a:7480", "b:7480"},
		"--addr a:7410 --http a:7481": {"a:7481"},
		"--addr a:7410":               nil,
	} {
		a, f, flags := &admin{}, &config.Files{}, pflag.NewFlagSet("", pflag.ContinueOnError)
		a.Register(flags)
		f.Register(flags)
		if err := flags.Parse(strings.Fields(args)); err != nil {
			t.Fatal(err)
		}
		if got, err := a.httpAddrs(flags, f); !slices.Equal(got, want) || (err != nil) != (want == nil) {
			t.Errorf("%s: %q, %v", args, got, err)
		}
	}
}

type revokedNames struct {
	fs.Certificates
	names []string
}

func (r *revokedNames) RevokeCertificate(_ context.Context, name string) error {
	r.names = append(r.names, name)
	return nil
}

func TestRevoke_SucceedsOnlyForAKnownName(t *testing.T) {
	ca := newCA(t)
	if err := pki.Issue(ca, filepath.Join(ca, "laptop"), pki.Request{Role: pki.RoleMount, Name: "laptop"}); err != nil {
		t.Fatal(err)
	}
	own, err := (&config.TLS{Dir: issued(t, ca, pki.RoleAdmin)}).Open(pki.RoleAdmin, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer own.Close()
	for name, want := range map[string]bool{"laptop": true, "Laptop": false, "laptop-2": false, "phone": false} {
		c := &revokedNames{}
		err := revokeName(t.Context(), c, name, namesIn(ca, own.Leaf()), io.Discard)
		if (err == nil) != want || !slices.Equal(c.names, []string{name}) || err != nil &&
			!strings.Contains(err.Error(), "laptop") {
			t.Errorf("%s: %v; revoked: %q", name, err, c.names)
		}
	}
}

// knownTree is a node that knows some sessions and directories.
type knownTree struct {
	fs.Admin
	sessions []fs.SessionStatus
	dirs     map[string]fs.Ino
}

func (k *knownTree) Status(context.Context) (*fs.Status, error) {
	return &fs.Status{Sessions: slices.Clone(k.sessions)}, nil
}

func (k *knownTree) Explain(_ context.Context, path string) (*fs.Explanation, error) {
	if k.dirs[path] == 0 {
		return nil, fs.ErrNotExist
	}
	return &fs.Explanation{Attr: fs.Attr{Ino: k.dirs[path]}}, nil
}

func TestPath_MeansWhatTheUserSeesThere(t *testing.T) {
	dir, err := filepath.EvalSymlinks(t.TempDir())
	host, noHost := os.Hostname()
	if err := errors.Join(err, noHost, os.Symlink("/sub/d", dir+"/link")); err != nil {
		t.Fatal(err)
	}
	defer func(old string) { mountinfo = old }(mountinfo)
	mountinfo = dir + "/mountinfo"
	writeFile(t, mountinfo, `1 0 8:1 / / rw - ext4 /dev/a rw
2 1 0:51 / /all rw - fuse.dfs a rw
3 1 0:52 / /sub rw - fuseblk.dfs a rw
4 1 0:52 /in\040side /bound rw - fuse.dfs a rw
5 1 0:53 / /foreign rw - fuse.dfs b rw
6 1 0:54 / /moved rw - fuse.dfs a rw
7 2 0:55 / /all/tmp rw - tmpfs none rw
`)
	session := func(host, at, subtree string, root fs.Ino) fs.SessionStatus {
		return fs.SessionStatus{Session: fs.Session{Root: root}, Mount: fs.Mount{Host: host, Path: at, Subtree: subtree}}
	}
	node := &knownTree{dirs: map[string]fs.Ino{"/scratch": 5, "/old": 7, "/all/both": 8}, sessions: []fs.SessionStatus{
		session(host, "/all", "", 1), session(host, "/sub", "/scratch", 5), session(host, "/moved", "/old", 6),
		session(host+"2", "/sub", "", 1), session(host+"2", "/foreign", "", 1),
	}}
	for arg, want := range map[string]string{
		"/all": "/", "/all/d/": "/d", "/allx": "/allx", "/d/f": "/d/f", "/all/tmp/f": "/all/tmp/f", "dfs:/all/both": "/all/both",
		"/sub": "/scratch", "/sub/d": "/scratch/d", "/bound/f": "/scratch/in side/f", dir + "/link/f": "/scratch/d/f",
		"/foreign/d": "", "/moved": "", "/all/both": "",
		"/d/": "/d", "./d": "/d", "d//f/.": "/d/f", "dfs:d/": "/d", "dfs:./d": "/d", "dfs:///d": "/d", "dfs:": "/",
	} {
		if got, err := treePath(t.Context(), node, arg); got != want || (err != nil) != (want == "") {
			t.Errorf("%s: %q, %v; want %q", arg, got, err, want)
		}
	}
	mounts, err := readMounts()
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{"/": "/all", "/scratch/d": "/all/scratch/d /sub/d", "/tmp/f": "",
		"/scratch/in side": "/all/scratch/in side /sub/in side /bound"} {
		if got, err := mountpath.Find(t.Context(), node, mounts, name); strings.Join(got, " ") != want || err != nil {
			t.Errorf("%s is mounted at %q, %v; want %q", name, got, err, want)
		}
	}
}

func TestPath_ThatMayBeAMistakeChangesNothing(t *testing.T) {
	for arg, ok := range map[string]bool{
		"/": true, "/d/": true, "./d": true, "d": true, "dfs:/d/../e": true, "dfs:paths.go": true, "dfs:/": true,
		"": false, "dfs:": false, ".": false, "./paths.go": false, "../nowhere": false, "/d/../..": false, "/d/..": false,
	} {
		if err := checkDir(arg); (err == nil) != ok {
			t.Errorf("%q: %v", arg, err)
		}
	}
}
