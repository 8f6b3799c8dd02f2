package seeded

import (
	"os"
	"path/filepath"
	"strings"

	"dfs/test/internal/overlay"
)

// offlineClient has the methods of metarpc.Client that package diagnosis names. The simulation calls none.
const offlineClient = `package metarpc
import "dfs/fs"
type admin = fs.Admin
type Client struct{ admin }
func (*Client) Admin(string) fs.Admin { return nil }
`

// LeaveOutRPC cuts the imports by which package diagnosis reaches gRPC and net/http. The judgement needs
// neither, and compiling them for the changed standard library would take minutes.
func LeaveOutRPC(files overlay.Files) error {
	root, err := overlay.Root()
	if err != nil {
		return err
	}
	dir := filepath.Join(root, "cmd/internal/diagnosis")
	files[filepath.Join(dir, "consumers.go")] = "package diagnosis"
	files[filepath.Join(dir, "metarpc/client.go")] = offlineClient
	paths, err := filepath.Glob(filepath.Join(dir, "*.go"))
	for _, path := range paths {
		if files[path] == "" {
			source, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			files[path] = string(source)
		}
		files[path] = strings.Replace(files[path], `"dfs/raftmeta/metarpc"`, `"dfs/cmd/internal/diagnosis/metarpc"`, 1)
	}
	return err
}
