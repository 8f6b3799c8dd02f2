package badgerstore

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/blob"
	"dfs/fs"
	"dfs/test/must"
)

// openFails opens the store and expects the error want, with a text that contains says.
func openFails(t *testing.T, cfg Config, want error, says string) {
	t.Helper()
	s, err := Open(t.Context(), cfg)
	if err == nil {
		closeStore(t, s)
	}
	if !errors.Is(err, want) {
		t.Fatalf("open: %v, want %v", err, want)
	}
	if !strings.Contains(err.Error(), says) {
		t.Errorf("the error does not contain %q: %v", says, err)
	}
}

func TestOpen_RefusesADirectoryOfAnotherNode(t *testing.T) {
	cfg := testConfig(t, t.TempDir())
	closeStore(t, openStore(t, cfg))
	cfg.NodeID = "n2"
	openFails(t, cfg, fs.ErrInvalid, `belongs to node "n1"`)
}

func TestOpen_RefusesADirectoryOfAnotherCluster(t *testing.T) {
	cfg := testConfig(t, t.TempDir())
	closeStore(t, openStore(t, cfg))
	cfg.ClusterID = "c2"
	openFails(t, cfg, fs.ErrWrongCluster, "empty directory")
}

func TestOpen_RefusesADirectoryInUse(t *testing.T) {
	cfg := testConfig(t, t.TempDir())
	openStore(t, cfg)
	openFails(t, cfg, fs.ErrBusy, "in use")
}

func TestOpen_RefusesADirectoryWithOtherFiles(t *testing.T) {
	cfg := testConfig(t, t.TempDir())
	if err := os.WriteFile(filepath.Join(cfg.Dir, "thesis.tex"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	openFails(t, cfg, fs.ErrInvalid, "thesis.tex")
}

func TestOpen_RefusesANewerFormat(t *testing.T) {
	cfg := testConfig(t, t.TempDir())
	closeStore(t, openStore(t, cfg))
	writeFile(t, filepath.Join(cfg.Dir, FormatFile), "dfs-blobs 3\nnode n1\ncluster c1\n")
	openFails(t, cfg, fs.ErrNotSupported, "upgrade")
}

func TestOpen_RefusesADamagedFormat(t *testing.T) {
	cfg := testConfig(t, t.TempDir())
	closeStore(t, openStore(t, cfg))
	for _, text := range []string{"", "dfs-blobs x\n", "garbage"} {
		writeFile(t, filepath.Join(cfg.Dir, FormatFile), text)
		openFails(t, cfg, fs.ErrCorrupt, "rejoin")
	}
}

func TestOpen_RestoresFORMATAfterAnyFlippedBit(t *testing.T) {
	cfg := testConfig(t, t.TempDir())
	cfg.Keys = testKeys(t, t.TempDir())
	s := openStore(t, cfg)
	closeStore(t, s)
	want := s.format
	want.cluster = ""
	path := filepath.Join(cfg.Dir, FormatFile)
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for at, b := range text {
		flip(t, path, int64(at), b)
		f, err := openFormat(cfg.Dir, want, cfg.Logger)
		if err == nil && f.cluster == "" {
			f, err = f.withCluster(cfg.Dir, cfg.ClusterID)
		}
		if err != nil || f.cluster != cfg.ClusterID {
			t.Errorf("byte %d changed: cluster %q, %v", at, f.cluster, err)
		}
		if now, err := os.ReadFile(path); err != nil || string(now) != string(text) {
			t.Fatalf("byte %d changed: the file is now %q, %v; want %q", at, now, err, text)
		}
	}
}

func TestOpen_RefusesAReserveThatBadgerCannotWorkIn(t *testing.T) {
	cfg := testConfig(t, t.TempDir())
	cfg.ReserveBytes = mib
	openFails(t, cfg, fs.ErrInvalid, "reserve")
}

func TestOpen_RefusesAReadOnlyDisk(t *testing.T) {
	dir := smallDisk(t, 10*mib)
	if err := unix.Mount("", dir, "", unix.MS_REMOUNT|unix.MS_RDONLY, ""); err != nil {
		t.Skipf("remount: %v", err)
	}
	openFails(t, testConfig(t, dir), fs.ErrReadOnly, "cannot be written")
}

func TestOpen_WorksAfterACrashDuringTheWriteOfFORMAT(t *testing.T) {
	cfg := testConfig(t, t.TempDir())
	writeFile(t, filepath.Join(cfg.Dir, formatTemp), "dfs-bl")
	openStore(t, cfg)
}

func TestConfigValidate_RefusesWhatCannotWork(t *testing.T) {
	for name, spoil := range map[string]func(*Config){
		"no directory":             func(c *Config) { c.Dir = "" },
		"no node":                  func(c *Config) { c.NodeID = "" },
		"tiny files":               func(c *Config) { c.ValueLogFileBytes = 1 },
		"huge files":               func(c *Config) { c.ValueLogFileBytes = 1 << 31 },
		"reclaim interval of 1 ns": func(c *Config) { c.ReclaimEvery = 1 },
	} {
		cfg := testConfig(t, t.TempDir())
		spoil(&cfg)
		if err := cfg.Validate(); !errors.Is(err, fs.ErrInvalid) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func writeFile(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestOpen_AfterAPowerCutWhileALogFileWasCreated(t *testing.T) {
	for _, name := range []string{"009999.vlog", "09999.mem"} {
		cfg := testConfig(t, t.TempDir())
		s := openStore(t, cfg)
		b := blob.New(fs.BlobID{Session: 1, Counter: 1}, []byte("data"))
		if _, err := s.Stage(t.Context(), blob.Tx{ID: fs.TxID{Session: 1, Seq: 1}}, b); err != nil {
			t.Fatal(err)
		}
		closeStore(t, s)
		if err := os.WriteFile(filepath.Join(s.space.dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		info := b.Info(nil)
		if _, err := openStore(t, cfg).Get(t.Context(), &info, 0, 4); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestOpen_NeverLowersTheVersionOrLeavesTheKeysUnrecorded(t *testing.T) {
	const oldest = "dfs-blobs 2\nnode n1\ncluster c1\n"
	for name, c := range map[string]struct{ text, keys string }{
		"no checksum": {oldest, ""},
		"damaged":     {oldest + sumKey + "0\n", ""},
		"new keys":    {oldest + sumKey + checksum(oldest), "abcd"},
	} {
		dir := t.TempDir()
		writeFile(t, filepath.Join(dir, FormatFile), c.text)
		must.Get(openFormat(dir, format{version: 1, node: "n1", keys: c.keys}, testConfig(t, dir).Logger))
		if f, err := readFormat(dir); err != nil || f.version != 2 || f.keys != c.keys {
			t.Errorf("%s: %+v, %v", name, f, err)
		}
	}
}

func TestFORMATThatCannotBeReplaced_FailsEachChangeThatNeedsIt(t *testing.T) {
	cfg := testConfig(t, t.TempDir())
	cfg.ClusterID = ""
	s := openStore(t, cfg)
	ids := []fs.BlobID{fill(t, s, 1, 1, 5000)[0].ID}
	temp := filepath.Join(cfg.Dir, formatTemp)
	must.Do(os.Mkdir(temp, 0o700))
	if err := s.Compress(t.Context(), ids, true); !errors.Is(err, unix.EISDIR) {
		t.Errorf("compress: %v", err)
	}
	if err := s.SetCluster("c1"); !errors.Is(err, unix.EISDIR) || s.Cluster() != "" {
		t.Errorf("set the cluster: %v", err)
	}
	closeStore(t, s)
	compressing := cfg
	compressing.Compress = true
	openFails(t, compressing, unix.EISDIR, FormatFile)

	must.Do(os.Remove(temp))
	s = openStore(t, cfg)
	must.Succeed(t, s.Compress(t.Context(), ids, true), s.SetCluster("c1"))
	if f, err := readFormat(cfg.Dir); err != nil || f.version != 2 || f.cluster != "c1" {
		t.Errorf("after both changes: %+v, %v", f, err)
	}
}

// The logs are links to missing files, so the error names each log that was to be evicted.
func TestEviction_CoversAllLogsThatTheLastWriteMayHaveTouched(t *testing.T) {
	dir, names := t.TempDir(), []string{"00001.mem", "00002.mem", "000006.vlog", "000007.vlog"}
	for _, name := range names {
		must.Do(os.Symlink("missing", filepath.Join(dir, name)))
	}
	err := evictNewestLogs(dir)
	for _, name := range names {
		if err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("%s is left out: %v", name, err)
		}
	}
}
