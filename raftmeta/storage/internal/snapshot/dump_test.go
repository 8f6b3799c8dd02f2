package snapshot

import (
	"bufio"
	"bytes"
	"errors"
	"strings"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/raftmeta/storage/internal/ondisk"
	"dfs/raftmeta/storage/internal/storagetest"
)

func loadDump(data []byte) (*state.Memory, ondisk.Position, error) {
	m, at := state.NewMemory(), ondisk.Position{}
	err := ReadDump(bytes.NewReader(data), func(p ondisk.Position) { at = p }, m.Set)
	return m, at, err
}

func TestDump_RoundTrips(t *testing.T) {
	for _, n := range []int{0, 1, 2000} {
		m := storagetest.Memory(t, n)
		var buf bytes.Buffer
		if err := WriteDump(&buf, m, ondisk.Position{Index: 77, Term: 5}); err != nil {
			t.Fatal(err)
		}
		got, at, err := loadDump(buf.Bytes())
		if err != nil || at != (ondisk.Position{Index: 77, Term: 5}) {
			t.Fatalf("a dump of %d keys is read with position %v, %v", n, at, err)
		}
		want, _ := state.Digest(m)
		if d, _ := state.Digest(got); d != want {
			t.Errorf("a dump of %d keys has another content after it was read", n)
		}
	}
}

func TestDump_NoDamageGoesUnnoticed(t *testing.T) {
	var buf bytes.Buffer
	if err := WriteDump(&buf, storagetest.Memory(t, 30), ondisk.Position{Index: 77, Term: 5}); err != nil {
		t.Fatal(err)
	}
	good := buf.Bytes()
	for i := range good {
		bad := bytes.Clone(good)
		bad[i] ^= 0x10
		if _, _, err := loadDump(bad); !errors.Is(err, fs.ErrCorrupt) && !errors.Is(err, command.ErrUnknown) {
			t.Fatalf("after a change of byte %d: %v", i, err)
		}
		if _, _, err := loadDump(good[:i]); !errors.Is(err, fs.ErrCorrupt) {
			t.Fatalf("truncated at byte %d: %v", i, err)
		}
	}
}

func TestDump_OfANewerVersionIsRefused(t *testing.T) {
	head := dumpHead{version: dumpVersion + 1}
	d := &dumper{}
	var buf bytes.Buffer
	d.to = bufio.NewWriter(&buf)
	if err := errors.Join(d.block(encodeBlock(blockHead, head.wire)), d.to.Flush()); err != nil {
		t.Fatal(err)
	}
	if _, _, err := loadDump(buf.Bytes()); !errors.Is(err, command.ErrUnknown) || !strings.Contains(err.Error(), "version 2") {
		t.Fatal(err)
	}
}

func FuzzReadDump(f *testing.F) {
	var buf bytes.Buffer
	m := state.NewMemory()
	_ = m.Set([]byte("ka"), []byte("v")) // a Memory never fails
	if err := WriteDump(&buf, m, ondisk.Position{Index: 1, Term: 1}); err != nil {
		f.Fatal(err)
	}
	f.Add(buf.Bytes())
	f.Fuzz(func(t *testing.T, data []byte) {
		if _, _, err := loadDump(data); err != nil && !errors.Is(err, fs.ErrCorrupt) && !errors.Is(err, command.ErrUnknown) {
			t.Fatalf("got %v, want ErrCorrupt or ErrUnknown", err)
		}
	})
}
