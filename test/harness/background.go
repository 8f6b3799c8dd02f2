package harness

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"dfs/test/must"
)

// StartDfs runs the command dfs with --addr addrs in the background. Output returns what it prints.
func (c *Cluster) StartDfs(name, addrs string, args ...string) *Process {
	c.t.Helper()
	argv := append([]string{Program(c.t, "dfs"), "--addr", addrs}, args...)
	if c.net != nil {
		argv = c.net.Within(clientNamespace, append(argv, "--insecure"))
	}
	return start(c.t, name, filepath.Join(c.Dir, name+".log"), c.CommandEnv, argv...)
}

// Output returns everything that the process has printed.
func (p *Process) Output() string {
	p.t.Helper()
	data, err := os.ReadFile(p.log)
	if err != nil {
		p.t.Fatal(err)
	}
	return string(data)
}

// WaitPrinted waits until the process has printed text.
func (p *Process) WaitPrinted(timeout time.Duration, text string) {
	p.t.Helper()
	must.Eventually(p.t, timeout, func() error {
		if !strings.Contains(p.Output(), text) {
			return &notPrinted{text, p.Output()}
		}
		return nil
	})
}

type notPrinted struct{ text, output string }

func (e *notPrinted) Error() string {
	return fmt.Sprintf("%q has not been printed:\n%s", e.text, e.output)
}
