// Package storagetest has what the tests of the log, the state and the snapshots share.
package storagetest

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"dfs/fs/keyring"
	"dfs/raftmeta/state"
)

// With this environment variable set to 1, all tests use encryption; see "make test-encrypted".
const encryptionEnv = "DFS_TEST_ENCRYPTION"

// Keys are nil in runs without encryption.
var Keys *keyring.Keys

// VerifyAtOpen is what tests pass as the time for verification; see VerifyLater.
var VerifyAtOpen = 10 * time.Second

// Main is the TestMain of these packages. It sets Keys.
func Main(m *testing.M) {
	if os.Getenv(encryptionEnv) == "1" {
		Keys = NewKeys()
	}
	os.Exit(m.Run())
}

// NewKeys returns keys that differ from all others.
func NewKeys() *keyring.Keys {
	dir, err := os.MkdirTemp("", "keys")
	if err != nil {
		panic(err)
	}
	keys, err := keyring.Open(dir, []keyring.Master{{1}})
	if err = errors.Join(err, os.RemoveAll(dir)); err != nil {
		panic(err)
	}
	return keys
}

// VerifyLater makes a node start without verifying its log and tables first, until the test ends.
func VerifyLater(t *testing.T) {
	old := VerifyAtOpen
	VerifyAtOpen = 0
	t.Cleanup(func() { VerifyAtOpen = old })
}

// Flip changes one bit of a file.
func Flip(t *testing.T, path string, at int64) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	var b [1]byte
	if _, err := f.ReadAt(b[:], at); err != nil {
		t.Fatal(err)
	}
	b[0] ^= 1 << (at % 8)
	if _, err := f.WriteAt(b[:], at); err != nil {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
}

// Memory returns a state with n keys.
func Memory(t *testing.T, n int) *state.Memory {
	t.Helper()
	m := state.NewMemory()
	for i := range n {
		if err := m.Set(fmt.Appendf(nil, "k%06d", i), bytes.Repeat([]byte{byte(i)}, 1+i%900)); err != nil {
			t.Fatal(err)
		}
	}
	return m
}
