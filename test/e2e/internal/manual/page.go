// Package manual runs the commands of the manual as they are printed, on machines that are network
// namespaces.
package manual

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Page has the sh blocks of a page of the manual that a test has not used yet, by their heading.
type Page struct {
	t      *testing.T
	name   string
	blocks map[string][]string
}

func ReadPage(t *testing.T, name string) *Page {
	t.Helper()
	data, err := os.ReadFile(filepath.Join("../../../docs", name))
	if err != nil {
		t.Fatal(err)
	}
	p := &Page{t: t, name: name, blocks: map[string][]string{}}
	for section := range strings.SplitSeq(string(data), "\n## ") {
		heading, _, _ := strings.Cut(section, "\n")
		for _, rest := range strings.Split(section, "```sh\n")[1:] {
			block, _, _ := strings.Cut(rest, "```")
			p.blocks[heading] = append(p.blocks[heading], block)
		}
	}
	return p
}

// Next returns the first unused block below a heading.
func (p *Page) Next(heading string) string {
	p.t.Helper()
	left := p.blocks[heading]
	if len(left) == 0 {
		p.t.Fatalf("%s has no further commands below %q", p.name, heading)
	}
	p.blocks[heading] = left[1:]
	return left[0]
}

// Skip passes over some blocks below a heading, which another test runs.
func (p *Page) Skip(heading string, blocks int) {
	p.t.Helper()
	for range blocks {
		p.Next(heading)
	}
}

// WantAllUsed fails the test if the page has commands that the test has not run.
func (p *Page) WantAllUsed() {
	p.t.Helper()
	for heading, left := range p.blocks {
		if len(left) > 0 {
			p.t.Errorf("no test runs these commands of %s, below %q: %q", p.name, heading, left)
		}
	}
}
