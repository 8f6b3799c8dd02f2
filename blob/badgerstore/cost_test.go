package badgerstore

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"dfs/blob"
	"dfs/blob/blobtest"
	"dfs/fs/keyring"
)

// BenchmarkFormats compares the costs of compression and encryption. It stores and reads blobs of 4 MiB
// with each combination, in turns, so that other programs on the machine slow down all of them. It prints
// the medians for docs/benchmarks.md.
func BenchmarkFormats(b *testing.B) {
	keys, err := keyring.Open(b.TempDir(), []keyring.Master{{1}})
	if err != nil {
		b.Fatal(err)
	}
	formats := []struct {
		name     string
		keys     *keyring.Keys
		compress bool
	}{{"plain", nil, false}, {"compressed", nil, true}, {"encrypted", keys, false}, {"both", keys, true}}
	for _, data := range []struct {
		name  string
		bytes []byte
	}{{"source code", sourceCode(b)}, {"random", blobtest.Bytes(4<<20, 1)}, {"zeros", make([]byte, 4<<20)}} {
		b.Run(data.name, func(b *testing.B) {
			all := make([][]cost, len(formats))
			for range b.N {
				for i, f := range formats {
					all[i] = append(all[i], measure(b, Config{Dir: b.TempDir(), NodeID: "n1", Keys: f.keys,
						Compress: f.compress}, data.bytes))
				}
			}
			for i, f := range formats {
				b.Logf("%-10s  %s", f.name, median(all[i]))
			}
		})
	}
}

// cost is what it takes to store and to read some blobs.
type cost struct{ stageMBs, stageCPU, getMBs, getCPU, disk float64 }

func (c cost) String() string {
	return fmt.Sprintf("Stage %4.0f MB/s, %4.2f CPU s/GiB · Get %4.0f MB/s, %4.2f CPU s/GiB · %5.3f bytes on disk per byte",
		c.stageMBs, c.stageCPU, c.getMBs, c.getCPU, c.disk)
}

func median(all []cost) (m cost) {
	for _, field := range []func(*cost) *float64{
		func(c *cost) *float64 { return &c.stageMBs }, func(c *cost) *float64 { return &c.stageCPU },
		func(c *cost) *float64 { return &c.getMBs }, func(c *cost) *float64 { return &c.getCPU },
		func(c *cost) *float64 { return &c.disk },
	} {
		var values []float64
		for i := range all {
			values = append(values, *field(&all[i]))
		}
		slices.Sort(values)
		*field(&m) = values[len(values)/2]
	}
	return m
}

func measure(b *testing.B, cfg Config, data []byte) (c cost) {
	const blobs = 24
	s, err := Open(b.Context(), cfg)
	if err != nil {
		b.Fatal(err)
	}
	sums := blob.SumsOf(data)
	each := func(do func(*blob.Blob) error) (mbs, cpu float64) {
		start, used := time.Now(), cpuTime(b)
		for n := range uint64(blobs) {
			if err := do(&blob.Blob{ID: blobtest.ID(1, n+1), Data: data, Sums: sums}); err != nil {
				b.Fatal(err)
			}
		}
		total := float64(blobs * len(data))
		return total / 1e6 / time.Since(start).Seconds(), (cpuTime(b) - used).Seconds() / total * (1 << 30)
	}
	c.stageMBs, c.stageCPU = each(func(bl *blob.Blob) error {
		_, err := s.Stage(b.Context(), blobtest.Tx(1, 1), bl)
		return err
	})
	c.getMBs, c.getCPU = each(func(bl *blob.Blob) error {
		info := bl.Info(nil)
		_, err := s.Get(b.Context(), &info, 0, info.Length)
		return err
	})
	u, err := new(inventory).measure(s.space.dir)
	if err != nil {
		b.Fatal(err)
	}
	c.disk = float64(u.vlog) / float64(blobs*len(data))
	if err := s.Close(); err != nil {
		b.Fatal(err)
	}
	return c
}

func cpuTime(b *testing.B) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// sourceCode returns 4 MiB of this project.
func sourceCode(b *testing.B) (text []byte) {
	err := filepath.WalkDir("../..", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || len(text) >= 4<<20 {
			return err
		}
		file, err := os.ReadFile(path)
		text = append(text, file...)
		return err
	})
	if err != nil || len(text) < 4<<20 {
		b.Fatalf("found %d bytes of source code, %v", len(text), err)
	}
	return text[:4<<20]
}
