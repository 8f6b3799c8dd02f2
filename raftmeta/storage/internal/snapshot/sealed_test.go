package snapshot

import (
	"bytes"
	"errors"
	"io"
	"testing"

	"dfs/fs"
	"dfs/fs/keyring"
	"dfs/raftmeta/storage/internal/storagetest"
)

func TestEncryptedSnapshot_NoDamageGoesUnnoticed(t *testing.T) {
	keys := storagetest.NewKeys()
	for _, size := range []int{0, 1, recordBytes, 3*recordBytes - 1, 3 * recordBytes} {
		plain := bytes.Repeat([]byte("0123456"), size/7+1)[:size]
		var file bytes.Buffer
		w := newSealer(&file, keys, "id")
		for rest := plain; len(rest) > 0; {
			n, err := w.Write(rest[:min(len(rest), 50_000)])
			if rest = rest[n:]; err != nil {
				t.Fatal(err)
			}
		}
		if err := w.close(); err != nil || plainSize(int64(file.Len())) != int64(size) {
			t.Fatalf("the file for %d bytes seems to have %d, %v", size, plainSize(int64(file.Len())), err)
		}
		read := func(file []byte, id string) ([]byte, error) {
			r, _, err := newOpener(io.NopCloser(bytes.NewReader(file)), keys, id)
			if err != nil {
				return nil, err
			}
			return io.ReadAll(r)
		}
		good := file.Bytes()
		if got, err := read(good, "id"); err != nil || !bytes.Equal(got, plain) {
			t.Fatalf("%d bytes were written, and %d read, %v", size, len(got), err)
		}
		if _, err := read(good, "another"); !errors.Is(err, fs.ErrCorrupt) {
			t.Errorf("the file of another snapshot: %v", err)
		}
		const record = recordBytes + keyring.Overhead
		head, records := good[:len(sealedMagic)], good[len(sealedMagic):]
		for at := 0; at < len(records); at += 9973 {
			bad := bytes.Clone(good)
			bad[len(head)+at] ^= 1
			if _, err := read(bad, "id"); !errors.Is(err, fs.ErrCorrupt) {
				t.Errorf("byte %d of %d changed: %v", at, size, err)
			}
		}
		if size < 2*recordBytes {
			continue
		}
		for name, bad := range map[string][][]byte{
			"truncated":   {head, records[:record]},
			"exchanged":   {head, records[record : 2*record], records[:record], records[2*record:]},
			"left out":    {head, records[:record], records[2*record:]},
			"repeated":    {head, records, records[2*record:]},
			"without end": {head, records[:2*record]},
		} {
			if _, err := read(bytes.Join(bad, nil), "id"); !errors.Is(err, fs.ErrCorrupt) {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
}
