package arch

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
)

const root = "../.."

func TestTree_KeepsEveryRule(t *testing.T) {
	packages, err := Load(os.DirFS(root))
	if err != nil {
		t.Fatal(err)
	}
	if len(packages) < 10 {
		t.Fatalf("found only %d packages; is this the root of the repository?", len(packages))
	}
	for _, rule := range Rules {
		for _, p := range packages {
			for _, bad := range rule.Check(&p) {
				t.Errorf("%s\n\trule: %s, because %s", bad, rule.Name, rule.Why)
			}
		}
	}
	for _, bad := range CheckSwitches(packages) {
		t.Error(bad)
	}
}

func TestSwitchOverOperations_MustNotIgnoreOneSilently(t *testing.T) {
	for body, want := range map[string]int{
		"switch op.(type) { case *fs.A: }":                                 1,
		"switch op.(type) { case *fs.A: ; default: return nil }":           1,
		"switch op.(type) { case *fs.A, *fs.B: }":                          0,
		"switch op.(type) { case *fs.A: ; default: return fs.ErrInvalid }": 0,
		"// partial: only A has a name.\nswitch op.(type) { case *fs.A: }": 0,
		"switch op.(type) { case *os.A: }":                                 0,
	} {
		packages, err := Load(fstest.MapFS{
			"fs/x.go":               {Data: []byte("package fs; func (*A) isOp() {}; func (*B) isOp() {}")},
			"raftmeta/command/x.go": {Data: []byte("package command; func (*C) isCommand() {}")},
			"blob/x.go":             {Data: []byte("package blob; func f() error {\n" + body + "\n}")},
		})
		if got := CheckSwitches(packages); err != nil || len(got) != want {
			t.Errorf("%s: %q, %v", body, got, err)
		}
	}
}

func TestRoot_HasOnlyKnownFiles(t *testing.T) {
	bad, err := CheckTopLevel(os.DirFS(root), ignoredByGit(t))
	if err != nil {
		t.Fatal(err)
	}
	for _, b := range bad {
		t.Error(b)
	}
}

// ignoredByGit returns the names in the root that git ignores. Without git it returns the usual
// build directories.
func ignoredByGit(t *testing.T) []string {
	entries, err := os.ReadDir(root)
	if err != nil {
		t.Fatal(err)
	}
	var ignored []string
	for _, e := range entries {
		if exec.Command("git", "-C", root, "check-ignore", "-q", e.Name()).Run() == nil {
			ignored = append(ignored, e.Name())
		}
	}
	return append(ignored, "bin", "dist", "mnt")
}

func TestRules_HaveReasons(t *testing.T) {
	for _, n := range sameLayer {
		if layerOf(n.from) != layerOf(n.to) || layerOf(n.from) < 0 {
			t.Errorf("%s and %s are not in the same layer", n.from, n.to)
		}
		if n.why == "" {
			t.Errorf("the import of %[2]s by %[1]s has no reason", n.from, n.to)
		}
	}
	for _, r := range Rules {
		if r.Why == "" {
			t.Errorf("rule %q has no reason", r.Name)
		}
	}
}

// Each rule must find a violation that is planted for it.
func TestPlantedViolation_IsReportedByItsRule(t *testing.T) {
	planted := map[string]map[string]string{
		"packages import only lower layers":                       {"blob/replica/x.go": `package replica; import _ "dfs/fs/vfs"`},
		"fs imports the standard library only":                    {"fs/x.go": `package fs; import _ "github.com/google/uuid"`},
		"the wire codec imports fs and the standard library only": {"fs/wire/x.go": `package wire; import _ "github.com/google/uuid"`},
		"the state machine is pure":                               {"raftmeta/state/x.go": `package state; import _ "time"`},
		"metapb is imported by its codec only":                    {"raftmeta/x.go": `package raftmeta; import _ "dfs/raftmeta/metapb"`},
		"blobpb is imported by its codecs only":                   {"blob/badgerstore/x.go": `package badgerstore; import _ "dfs/blob/blobpb"`},
		"clusterpb is imported by cluster only":                   {"cmd/dfs/x.go": `package main; import _ "dfs/cluster/clusterpb"`},
		"hashicorp/raft is used by raftmeta only":                 {"cluster/x.go": `package cluster; import _ "github.com/hashicorp/raft"`},
		"memberlist is used by cluster only":                      {"raftmeta/x.go": `package raftmeta; import _ "github.com/hashicorp/memberlist"`},
		"Badger is used by the stores only":                       {"fs/vfs/x.go": `package vfs; import _ "github.com/dgraph-io/badger/v4"`},
		"go-fuse is used by fusefs only":                          {"fs/vfs/x.go": `package vfs; import _ "github.com/hanwen/go-fuse/v2/fuse"`},
		"the AWS SDK is used by backups and the S3 server only":   {"cmd/dfsnode/x.go": `package main; import _ "github.com/aws/aws-sdk-go-v2/config"`},
		"the S3 server is used by the command dfs only":           {"cmd/dfsnode/x.go": `package main; import _ "dfs/fs/s3server"`},
		"only tests import test/":                                 {"cmd/dfs/x.go": `package main; import _ "dfs/test/harness"`},
		"only cluster opens sockets":                              {"cmd/dfs/x.go": `package main; import "net"; var _, _ = net.Dial("tcp", "x")`},
		"the command dfs prints with output.Printf":               {"cmd/dfs/internal/x/x.go": `package x; var _ = fmt.Fprintf`},
		"only adapters use fs.LeaseCall":                          {"raftmeta/leader/x.go": `package leader; func Pin() { fs.LeasesOf(ctx) }`},
		"only frozen decoders ask whether bytes are left":         {"raftmeta/command/x.go": `package command; import "dfs/fs/wire"; var _ = c.Left()`},
		"no init functions":                                       {"fs/x.go": `package fs; func init() {}`},
		"no catch-all packages":                                   {"cmd/internal/util/x.go": `package util`},
		"libraries are used through their public interfaces":      {"fs/x.go": "package fs\n//go:linkname a b.a\nfunc a()"},
		"lines end at about 120 columns": {"fs/x.go": "package fs // " + strings.Repeat("x",
			columnsMax)},
	}
	for _, rule := range Rules {
		t.Run(rule.Name, func(t *testing.T) {
			files, ok := planted[rule.Name]
			if !ok {
				t.Fatal("this test plants no violation for the rule")
			}
			if got := violations(t, rule, files); len(got) == 0 {
				t.Error("the rule does not report the planted violation")
			}
		})
	}
}

func violations(t *testing.T, rule Rule, files map[string]string) []string {
	t.Helper()
	fsys := fstest.MapFS{}
	for name, text := range files {
		fsys[name] = &fstest.MapFile{Data: []byte(text)}
	}
	packages, err := Load(fsys)
	if err != nil {
		t.Fatal(err)
	}
	var all []string
	for _, p := range packages {
		all = append(all, rule.Check(&p)...)
	}
	return all
}

func TestPackageWithoutLayer_IsReported(t *testing.T) {
	got := violations(t, Rules[0], map[string]string{"lib/x.go": "package lib"})
	if len(got) != 1 || !strings.Contains(got[0], "no layer") {
		t.Errorf("got %q", got)
	}
}

func TestImportWithinALayer_MustBeListed(t *testing.T) {
	if got := violations(t, Rules[0], map[string]string{"blob/memstore/x.go": `package memstore; import _ "dfs/blob"`}); len(got) != 0 {
		t.Errorf("an allowed import is reported: %q", got)
	}
	if got := violations(t, Rules[0], map[string]string{"blob/x.go": `package blob; import _ "dfs/blob/memstore"`}); len(got) != 1 {
		t.Errorf("the import in the other direction is not reported: got %q", got)
	}
}

func TestTestFiles_AreExempt(t *testing.T) {
	if got := violations(t, Rules[0], map[string]string{"fs/x_test.go": `package fs; import _ "dfs/fs/vfs"`}); len(got) != 0 {
		t.Errorf("got %q", got)
	}
}

func TestUnknownFileInTheRoot_IsReported(t *testing.T) {
	fsys := fstest.MapFS{"pkg/x.go": {}, "fs/x.go": {}, ".ci/run": {}, "bin/dfs": {}, "notes.txt": {}}
	bad, err := CheckTopLevel(fs.FS(fsys), []string{"bin"})
	if err != nil {
		t.Fatal(err)
	}
	if len(bad) != 2 || !strings.HasPrefix(bad[0], "notes.txt ") || !strings.HasPrefix(bad[1], "pkg ") {
		t.Errorf("got %q", bad)
	}
}

func TestSources_ContainNoPathsOfAMachine(t *testing.T) {
	err := filepath.WalkDir(root, func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			if rel, relErr := filepath.Rel(root, name); relErr == nil && err == nil && rel != "." &&
				skipDir(filepath.ToSlash(rel)) {
				return filepath.SkipDir
			}
			return err
		}
		if !strings.HasSuffix(name, ".go") && !strings.HasSuffix(name, ".md") || strings.Contains(name, "test/arch") {
			return nil
		}
		data, err := os.ReadFile(name)
		if err != nil {
			return err
		}
		for _, word := range []string{"/home/", "/root/go"} {
			if strings.Contains(string(data), word) {
				t.Errorf("%s mentions %s", name, word)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
