package workload

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"sync"
)

const mib = 1 << 20

// noise is random data, which no filesystem can compress.
var noise = sync.OnceValue(func() []byte {
	data := make([]byte, 2*mib)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data) // it never fails
	return data
})

// content returns the data of a writer's n-th file or block, at most 1 MiB. It differs for each, so
// that a check notices data in the wrong place. The caller must not change it.
func content(writer, n, size int) []byte {
	start := (writer*100_003 + n*4099) % mib
	return noise()[start : start+size]
}

// checkFile reads a file, and compares it with want.
func checkFile(path string, want []byte) error {
	got, err := os.ReadFile(path)
	if err == nil && !bytes.Equal(got, want) {
		return fmt.Errorf("%w: %s has other bytes than were written", ErrWrong, path)
	}
	return err
}

// blocks is the part of a file that one writer writes: blocks of equal size at regular distances.
type blocks struct {
	writer        int
	size          int   // of a block, bytes
	start, stride int64 // bytes
}

// contiguous returns blocks of 1 MiB that follow each other.
func contiguous(writer, startMiB int) blocks {
	return blocks{writer: writer, size: mib, start: int64(startMiB) * mib, stride: mib}
}

func (b blocks) offset(n int) int64 { return b.start + int64(n)*b.stride }

// write writes as many blocks as the loop asks for, and syncs the file. It returns their number.
func (b blocks) write(path string, each loop) (int, error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		return 0, err
	}
	count, err := each(func(n int) error {
		_, err := f.WriteAt(content(b.writer, n, b.size), b.offset(n))
		return err
	})
	return count, errors.Join(err, f.Sync(), f.Close())
}

// check reads the blocks that the loop asks for, and compares them.
func (b blocks) check(path string, each loop) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	buffer := make([]byte, b.size)
	_, err = each(func(n int) error { return checkAt(f, b.offset(n), content(b.writer, n, b.size), buffer) })
	return err
}

// checkAt reads a part of a file into a buffer of the same size as want, and compares the two.
func checkAt(f *os.File, off int64, want, buffer []byte) error {
	got, err := f.ReadAt(buffer, off)
	if (err == nil || errors.Is(err, io.EOF)) && !bytes.Equal(buffer[:got], want) {
		return fmt.Errorf("%w: %s has other bytes at offset %d than were written", ErrWrong, f.Name(), off)
	}
	return err
}
