package keyring

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"dfs/fs"
)

// The vectors are from https://c2sp.org/XAES-256-GCM.
func TestXAES_EqualsTheSpecification(t *testing.T) {
	for _, c := range []struct {
		key     byte
		context string
		want    string
	}{
		{1, "", "ce546ef63c9cc60765923609b33a9a1974e96e52daf2fcf7075e2271"},
		{3, "c2sp.org/XAES-256-GCM", "986ec1832593df5443a179437fd083bf3fdb41abd740a21f71eb769d"},
	} {
		x := newXAES([keySize]byte(bytes.Repeat([]byte{c.key}, keySize)))
		nonce := []byte("ABCDEFGHIJKLMNOPQRSTUVWX")
		sealed := x.seal(nil, nonce, []byte("XAES-256-GCM"), []byte(c.context))
		if got := hex.EncodeToString(sealed); got != c.want {
			t.Errorf("key %d: %s, want %s", c.key, got, c.want)
		}
		if got, err := x.open(nil, nonce, sealed, []byte(c.context)); err != nil || string(got) != "XAES-256-GCM" {
			t.Errorf("key %d: opened %q, %v", c.key, got, err)
		}
	}
}

func open(t *testing.T, dir string, masters ...Master) *Keys {
	t.Helper()
	r, err := Open(dir, masters)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestMessage_CanOnlyBeReadUnchangedAndInItsPlace(t *testing.T) {
	r := open(t, t.TempDir(), Master{1})
	before := []byte("before")
	sealed := r.Seal(before, []byte("text"), []byte("here"))[len(before):]
	if len(sealed) != len("text")+Overhead || bytes.Contains(sealed, []byte("text")) {
		t.Fatalf("sealed: %q", sealed)
	}
	if got, err := r.Open(before, sealed, []byte("here")); err != nil || string(got) != "beforetext" {
		t.Errorf("opened %q, %v", got, err)
	}
	if _, err := r.Open(nil, sealed, []byte("there")); !errors.Is(err, fs.ErrCorrupt) {
		t.Errorf("with another context: %v", err)
	}
	for i := range sealed {
		for _, damaged := range [][]byte{sealed[:i], append(append(bytes.Clone(sealed[:i]), sealed[i]^1), sealed[i+1:]...)} {
			if _, err := r.Open(nil, damaged, []byte("here")); !errors.Is(err, fs.ErrCorrupt) {
				t.Errorf("damaged at byte %d: %v", i, err)
			}
		}
	}
}

func TestNewMasterKey_ReplacesTheOldOneAndKeepsTheData(t *testing.T) {
	dir := t.TempDir()
	old, fresh := Master{1}, Master{2}
	r := open(t, dir, old)
	sealed := r.Seal(nil, []byte("text"), nil)
	derived, err := r.Derive("something")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := Open(dir, []Master{fresh}); !errors.Is(err, fs.ErrPermission) ||
		!strings.Contains(err.Error(), old.Fingerprint()) {
		t.Errorf("without the old key: %v", err)
	}
	open(t, dir, fresh, old)
	r = open(t, dir, fresh)
	if got, err := r.Open(nil, sealed, nil); err != nil || string(got) != "text" {
		t.Errorf("after the change: %q, %v", got, err)
	}
	if again := r.Seal(nil, []byte("text"), nil); again[0] == sealed[0] {
		t.Error("new messages are encrypted with the old data key")
	}
	if again, err := r.Derive("something"); err != nil || !bytes.Equal(again, derived) {
		t.Errorf("the derived key has changed: %v", err)
	}
	if _, err := Open(dir, []Master{old}); !errors.Is(err, fs.ErrPermission) {
		t.Errorf("with the old key: %v", err)
	}
}

func TestEncryptedNode_NeverStartsWithoutItsKeys(t *testing.T) {
	dir := t.TempDir()
	if r, err := Open(dir, nil); r != nil || err != nil {
		t.Fatalf("a node without encryption: %v, %v", r, err)
	}
	open(t, dir, Master{1})
	if _, err := Open(dir, nil); !errors.Is(err, fs.ErrPermission) {
		t.Errorf("without a key: %v", err)
	}
	path := filepath.Join(dir, Name)
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	want := open(t, dir, Master{1}).plain[0]
	for i := range text {
		damaged := bytes.Clone(text)
		damaged[i] ^= 1
		if err := os.WriteFile(path, damaged, 0o600); err != nil {
			t.Fatal(err)
		}
		if k, err := Open(dir, []Master{{1}}); err != nil || k.plain[0] != want {
			t.Errorf("with a damaged byte %d: %v", i, err)
		}
		if now, err := os.ReadFile(path); err != nil || bytes.Equal(now, damaged) {
			t.Errorf("the damaged byte %d was not mended: %v", i, err)
		}
	}
	half := append(bytes.Clone(text[:len(text)/2]), make([]byte, len(text)/2)...)
	for name, text := range map[string][]byte{"first": half, "second": append(half[len(half)/2:], half[:len(half)/2]...)} {
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := Open(dir, []Master{{2}}); !errors.Is(err, fs.ErrPermission) {
			t.Errorf("with another key, and only the %s half undamaged: %v", name, err)
		}
	}
	if err := os.WriteFile(path, text[:10], 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(dir, []Master{{1}}); !errors.Is(err, fs.ErrCorrupt) {
		t.Errorf("without a good half: %v", err)
	}
}

func TestSource_ExplainsWhatIsWrong(t *testing.T) {
	good := strings.Repeat("0a", keySize)
	file := filepath.Join(t.TempDir(), "key")
	for _, c := range []struct {
		name, text string
		mode       os.FileMode
		want       string // part of the error
	}{
		{"one key", good, 0o600, ""},
		{"comments and several keys", "# new\n" + good + "\n\n# old\n" + strings.Repeat("0b", keySize), 0o640, ""},
		{"readable for all", good, 0o644, "chmod o="},
		{"writable for all", good, 0o602, "chmod o="},
		{"nothing", "# none yet\n", 0o600, "contains no key"},
		{"too short", good + "\n" + good[2:], 0o600, "line 2"},
	} {
		t.Run(c.name, func(t *testing.T) {
			if err := errors.Join(os.WriteFile(file, []byte(c.text), 0o600), os.Chmod(file, c.mode)); err != nil {
				t.Fatal(err)
			}
			keys, err := Source{File: file}.Read(t.Context())
			if c.want == "" && (err != nil || keys[0][0] != 10) || c.want != "" &&
				(err == nil || !strings.Contains(err.Error(), c.want)) {
				t.Errorf("%v, %v", keys, err)
			}
		})
	}
	if keys, err := (Source{Command: "echo " + good}).Read(t.Context()); err != nil || len(keys) != 1 {
		t.Errorf("a command: %v, %v", keys, err)
	}
	if _, err := (Source{Command: "echo no such vault >&2; false"}).Read(t.Context()); err == nil ||
		!strings.Contains(err.Error(), "no such vault") {
		t.Errorf("a command that fails: %v", err)
	}
	if _, err := (Source{Command: "yes"}).Read(t.Context()); err == nil || !strings.Contains(err.Error(), "more than") {
		t.Errorf("a command that prints without end: %v", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	child := filepath.Join(t.TempDir(), "child")
	time.AfterFunc(200*time.Millisecond, cancel)
	if _, err := (Source{Command: "sleep 100 & echo $! >" + child + "; wait"}).Read(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("a command that hangs: %v", err)
	}
	pid, err := os.ReadFile(child)
	if err != nil {
		t.Fatal(err)
	}
	ended := func() bool {
		state, err := os.ReadFile("/proc/" + strings.TrimSpace(string(pid)) + "/stat")
		return err != nil || bytes.Contains(state, []byte(") Z "))
	}
	for began := time.Now(); !ended(); time.Sleep(10 * time.Millisecond) {
		if time.Since(began) > 20*time.Second {
			t.Fatal("a command that hung has left a process behind")
		}
	}
	if keys, err := (Source{}).Read(t.Context()); len(keys) != 0 || err != nil {
		t.Errorf("no source: %v, %v", keys, err)
	}
}
