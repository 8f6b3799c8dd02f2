// Package docs tests the documents: their links, and that the pages in docs/reference agree with the
// programs. "go test ./test/docs -run . -update" writes these pages anew. The tests that run the commands of
// the manual are in test/e2e.
package docs

import (
	"os"
	"testing"

	"dfs/test/harness"
)

// root is the root of the repository.
const root = "../.."

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }
