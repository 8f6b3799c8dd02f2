package main

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"dfs/cmd/internal/config"
	"dfs/cmd/internal/supervisor"
)

// workerAfter returns the configuration of a worker after a mount and some replacements.
func workerAfter(t *testing.T, commands ...string) *mounter {
	t.Helper()
	settings := supervisor.Settings{keyDir: "/x"}
	for _, command := range commands {
		m, err := parse(t, nil, strings.Fields(command)...)
		if err != nil {
			t.Fatal(err)
		}
		maps.Copy(settings, m.given)
	}
	worker := &mounter{}
	if err := worker.applySettings(settings); err != nil {
		t.Fatal(err)
	}
	return worker
}

func TestWorker_HasTheOptionsFromAllSources(t *testing.T) {
	file := filepath.Join(t.TempDir(), "config")
	if err := os.WriteFile(file, []byte("flush-age: 1500ms\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	m, err := parse(t, []string{"DFS_ZONE=z", "DFS_TRACE_SAMPLE=0.123456789"}, "a,b", "/x", "--config", file,
		"--dirty-max=12345678", "--block-device=false", "-o", "ro,rw,allow_other,noatime,suid,nosuid,read_policy=random,nofail")
	if err != nil {
		t.Fatal(err)
	}
	worker := &mounter{}
	m.given[keyDir] = m.Dir
	if err := errors.Join(os.Remove(file), worker.applySettings(m.given)); err != nil {
		t.Fatal(err)
	}
	m.File, m.Options = "", nil
	if !reflect.DeepEqual(worker.Mount, m.Mount) || worker.fuse != m.fuse {
		t.Errorf("got  %+v %+v\nwant %+v %+v", worker.Mount, worker.fuse, m.Mount, m.fuse)
	}
}

func TestReplace_OverridesOnlyWhatItIsGiven(t *testing.T) {
	w := workerAfter(t, "a,b /x --zone z --flush-age 2s -o ro,noatime,allow_other,hard", "--replace /x -o zone=y,rw,relatime,soft")
	want := fuseOptions{allowOther: true, defaultPermissions: true}
	if w.Hosts != "a,b" || w.Zone != "y" || w.FlushAge.String() != "2s" || w.Hard || w.fuse != want {
		t.Errorf("%+v %+v", w.Mount, w.fuse)
	}
	if w := workerAfter(t, "a,b /x", "--replace c /x"); w.Hosts != "c" {
		t.Errorf("the nodes are %s", w.Hosts)
	}
}

func TestRelativePaths_KeepTheirMeaningInAWorker(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	w := workerAfter(t, "/x --tls-dir tls --join-token @token --pid-file pid")
	if w.TLS.Dir != dir+"/tls" || w.JoinToken != "@"+dir+"/token" || w.PIDFile != dir+"/pid" {
		t.Errorf("%+v", w.Mount)
	}
}

func TestFlagsForFiles_AreKnownAsPaths(t *testing.T) {
	mustBeAbsolute := []string{"cache-dir", "rescue-dir"}
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	new(config.Mount).Register(flags)
	flags.VisitAll(func(f *pflag.Flag) {
		isPath := strings.HasSuffix(f.Name, "-dir") || strings.HasSuffix(f.Name, "-file") || strings.HasPrefix(f.Usage, "PEM file")
		if isPath != (slices.Contains(pathFlags, f.Name) || slices.Contains(mustBeAbsolute, f.Name)) {
			t.Errorf("--%s: correct pathFlags", f.Name)
		}
	})
}

func TestOptionOfALaterVersion_IsRefusedByAWorker(t *testing.T) {
	err := new(mounter).applySettings(supervisor.Settings{keyDir: "/x", "later": "1"})
	if !errors.Is(err, config.ErrUsage) || !strings.Contains(err.Error(), "--later") {
		t.Errorf("got %v", err)
	}
}

func TestSuccessor_GetsOnlyTheFailpointsThatAreMeantForIt(t *testing.T) {
	got := successorEnv([]string{"A=b", "DFS_FAILPOINTS=flush.before=kill,kernel.old=error,takeover.start=stop"})
	if want := []string{"A=b", "DFS_FAILPOINTS=kernel.old=error,takeover.start=stop"}; !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}
