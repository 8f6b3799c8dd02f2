package pki

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"sync"

	"golang.org/x/sys/unix"
)

// A renewal that cannot be written to its files must outlive its Credentials, because the
// certificate in the files expires. So the process keeps such renewals in a file in memory. Open
// finds them there, also in a successor that has inherited that file.
//
// The file only grows, by one record for each renewal: a zero byte, the origin in hexadecimal and a
// newline, and the certificate and its key (PEM). The record of a process that was killed may be
// incomplete. All versions of a mount's worker must be able to read this format.

// unsavedName is the name of the file in memory, by which a successor recognizes it.
const unsavedName = "dfs-renewals"

var unsaved struct {
	mu   sync.Mutex
	file *os.File // nil before it is needed; never closed
}

// origin identifies the content of a certificate's file. A renewal takes the place of that content
// only, so an operator can still replace the files.
type origin [sha256.Size]byte

func (o origin) header() []byte { return fmt.Appendf(nil, "%x\n", o[:]) }

// UnsavedRenewals returns the file in memory in which this process keeps the renewed certificates
// and keys that it cannot write, now and later. It is for InheritRenewals in another process. The
// caller must not close it.
func UnsavedRenewals() (*os.File, error) {
	unsaved.mu.Lock()
	defer unsaved.mu.Unlock()
	if unsaved.file != nil {
		return unsaved.file, nil
	}
	fd, err := unix.MemfdCreate(unsavedName, unix.MFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("create a file in memory for renewed certificates: %w", err)
	}
	f := os.NewFile(uintptr(fd), unsavedName)
	if _, err := unix.FcntlInt(uintptr(fd), unix.F_SETFL, unix.O_APPEND); err != nil { // two processes may share it
		return nil, errors.Join(err, f.Close())
	}
	unsaved.file = f
	return f, nil
}

// InheritRenewals takes over a predecessor's UnsavedRenewals, if that is among files, and returns
// the other files. It must be called before Open.
func InheritRenewals(files []*os.File) (others []*os.File) {
	unsaved.mu.Lock()
	defer unsaved.mu.Unlock()
	for _, f := range files {
		name := ""
		if raw, err := f.SyscallConn(); err == nil { // File.Fd may change flags that other processes share
			_ = raw.Control(func(fd uintptr) { name, _ = os.Readlink(fmt.Sprint("/proc/self/fd/", fd)) })
		}
		if name == "/memfd:"+unsavedName+" (deleted)" {
			unsaved.file = f
		} else {
			others = append(others, f)
		}
	}
	return others
}

// keepUnsaved records a renewal of the certificate from o.
func keepUnsaved(o origin, chain, private []byte) error {
	f, err := UnsavedRenewals()
	if err == nil {
		_, err = f.Write(slices.Concat([]byte{0}, o.header(), chain, []byte("\n"), private))
	}
	return err
}

// findUnsaved returns the newest valid renewal of the certificate from o, or nil.
func (c *Credentials) findUnsaved(o origin) *keyMaterial {
	unsaved.mu.Lock()
	f := unsaved.file
	unsaved.mu.Unlock()
	if f == nil {
		return nil
	}
	records, _ := io.ReadAll(io.NewSectionReader(f, 0, math.MaxInt64)) // without them, the files are used
	for _, record := range slices.Backward(bytes.Split(records, []byte{0})) {
		if pair, ok := bytes.CutPrefix(record, o.header()); ok {
			if m, err := c.material(c.files, pair, pair); err == nil {
				return m
			}
		}
	}
	return nil
}

// IsUnsaved reports whether the certificate in use is a renewal that its file lacks.
func (c *Credentials) IsUnsaved() bool {
	leaf := c.Leaf()
	stored, err := readCert(c.currentFiles().Cert)
	return err == nil && leaf.NotAfter.After(stored.NotAfter)
}
