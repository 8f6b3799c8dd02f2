package machine

import (
	"errors"
	"os"

	"dfs/fs/keyring"
)

// With this environment variable set to 1, all tests use encryption; see "make test-encrypted".
const encryptionEnv = "DFS_TEST_ENCRYPTION"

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
