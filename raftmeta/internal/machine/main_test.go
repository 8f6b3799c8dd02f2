package machine

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"testing"

	"dfs/fs/keyring"
)

// encryptionEnv chooses whether the nodes of all tests use encryption: 1 or 0. Otherwise those in half of
// the runs do.
const encryptionEnv = "DFS_TEST_ENCRYPTION"

func TestMain(m *testing.M) {
	if os.Getenv(encryptionEnv) == "" {
		if err := os.Setenv(encryptionEnv, fmt.Sprint(rand.IntN(2))); err != nil { // for child processes, too
			panic(err)
		}
	}
	fmt.Printf("%s=%s\n", encryptionEnv, os.Getenv(encryptionEnv)) // shown if a test fails
	os.Exit(m.Run())
}

// testKeys returns the keys of the node with this metadata directory, or nil in runs without encryption. The
// keys are in the same directory, so that copies of it can be opened.
func testKeys(dir string) *keyring.Keys {
	if os.Getenv(encryptionEnv) != "1" {
		return nil
	}
	err := os.MkdirAll(dir, 0o700)
	keys, openErr := keyring.Open(dir, []keyring.Master{{1}})
	if err = errors.Join(err, openErr); err != nil {
		panic(err)
	}
	return keys
}
