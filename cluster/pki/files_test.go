package pki

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/fs"
)

func saveAsOnWindows(t *testing.T, dir string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		text := string(read(t, filepath.Join(dir, e.Name())))
		replace(t, dir, e.Name(), []byte("\ufeff"+strings.ReplaceAll(text, "\n", "\r\n")))
	}
}

func TestFilesFromWindows_GiveTheSameKeys(t *testing.T) {
	ca := authorityIn(t)
	gossip, err := GossipKey(filepath.Join(ca, GossipKeyFile))
	if err != nil {
		t.Fatal(err)
	}
	saveAsOnWindows(t, ca)
	dir := issue(t, ca, Request{Role: RoleNode, Name: "n1"})
	before := open(t, dir, RoleNode, nil).Leaf()
	saveAsOnWindows(t, dir)
	if !open(t, dir, RoleNode, nil).Leaf().Equal(before) {
		t.Error("the certificate is another one")
	}
	if got, err := GossipKey(filepath.Join(dir, GossipKeyFile)); err != nil || !bytes.Equal(got, gossip) {
		t.Errorf("the gossip key is another one: %v", err)
	}
}

func TestUnreadableFiles_AreNotReportedAsMissing(t *testing.T) {
	for _, name := range []string{".", "n1.crt"} {
		dir := issue(t, authorityIn(t), Request{Role: RoleNode, Name: "n1"})
		t.Cleanup(func() { _ = os.Chmod(dir, 0o700) }) // otherwise removing it fails, and says why
		if err := errors.Join(os.Chmod(filepath.Dir(dir), 0o755), os.Chmod(filepath.Dir(filepath.Dir(dir)), 0o755),
			os.Chmod(filepath.Join(dir, IssuerKeyFile), 0), os.Chmod(dir, 0o755), os.Chmod(filepath.Join(dir, name), 0)); err != nil {
			t.Fatal(err)
		}
		errs := make(chan error)
		go func() {
			runtime.LockOSThread()   // the thread ends with the goroutine
			_ = unix.Setfsuid(65534) // only root needs that, and only root can
			_, err := FilesIn(dir, RoleNode)
			errs <- err
			_, err = OpenIssuer(dir)
			errs <- err
		}()
		for _, err := range []error{<-errs, <-errs} {
			if !errors.Is(err, os.ErrPermission) || errors.Is(err, fs.ErrNotExist) || strings.Contains(err.Error(), "make one") {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
}
