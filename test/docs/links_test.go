package docs

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

var (
	codeBlock   = regexp.MustCompile("(?ms)^ *```.*?^ *```")
	codeSpan    = regexp.MustCompile("`[^`]*`")
	link        = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	heading     = regexp.MustCompile(`(?m)^#+ (.*)$`)
	punctuation = regexp.MustCompile(`[^\pL\pN _-]`)
)

// notSources are the directories in the root that git, the build and the demo make.
var notSources = []string{".git", ".demo", "bin", "dist", "mnt"}

// readDocuments returns the text of all Markdown files without their code blocks, by path.
func readDocuments(t *testing.T, fsys fs.FS) map[string]string {
	t.Helper()
	documents := map[string]string{}
	err := fs.WalkDir(fsys, ".", func(name string, e fs.DirEntry, err error) error {
		if err == nil && e.IsDir() && slices.Contains(notSources, name) {
			return fs.SkipDir
		}
		if err != nil || path.Ext(name) != ".md" {
			return err
		}
		data, err := fs.ReadFile(fsys, name)
		documents[name] = codeBlock.ReplaceAllString(string(data), "")
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return documents
}

// anchorOf returns the anchor that GitHub gives the first heading with this title.
func anchorOf(title string) string {
	return strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(title), ""), " ", "-")
}

// anchors returns the anchors of a document. A title that is repeated gets a number.
func anchors(text string) (all []string) {
	seen := map[string]int{}
	for _, m := range heading.FindAllStringSubmatch(text, -1) {
		anchor := anchorOf(m[1])
		if n := seen[anchor]; n > 0 {
			all = append(all, fmt.Sprintf("%s-%d", anchor, n))
		} else {
			all = append(all, anchor)
		}
		seen[anchor]++
	}
	return all
}

// brokenLinks returns the relative links that lead to no file, or to no heading, as "DOCUMENT: LINK".
func brokenLinks(t *testing.T, fsys fs.FS) (broken []string) {
	t.Helper()
	documents := readDocuments(t, fsys)
	for name, text := range documents {
		for _, m := range link.FindAllStringSubmatch(codeSpan.ReplaceAllString(text, ""), -1) {
			if strings.Contains(m[1], "://") {
				continue
			}
			target := name
			file, anchor, _ := strings.Cut(m[1], "#")
			if file != "" {
				target = path.Join(path.Dir(name), file)
			}
			_, err := fs.Stat(fsys, target)
			if err != nil || anchor != "" && !slices.Contains(anchors(documents[target]), anchor) {
				broken = append(broken, name+": "+m[1])
			}
		}
	}
	slices.Sort(broken)
	return broken
}

func TestLinks_LeadToFilesAndHeadings(t *testing.T) {
	for _, broken := range brokenLinks(t, os.DirFS(root)) {
		t.Errorf("broken link in %s", broken)
	}
}

func TestBrokenLinks_AreFound(t *testing.T) {
	got := brokenLinks(t, fstest.MapFS{
		"a.md": {Data: []byte("# A\n[1](d/b.md#the-b-page) [2](d/b.md#x-1) [3](#a) [4](d) [5](https://example.org/) `f[i](x)`\n" +
			"[6](none.md) [7](d/b.md#comment) [8](#x) [9](d/b.md#x-2)\n")},
		"d/b.md": {Data: []byte("# The `b` page!\n## X\n## X\n```sh\n# comment\n```\n[1](../a.md) ![2](a.md)\n")},
	})
	want := []string{"a.md: #x", "a.md: d/b.md#comment", "a.md: d/b.md#x-2", "a.md: none.md", "d/b.md: a.md"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestREADME_IsShortAndListsEveryPage(t *testing.T) {
	readme, err := os.ReadFile(path.Join(root, "README.md"))
	if err != nil {
		t.Fatal(err)
	}
	if n := strings.Count(string(readme), "\n"); n > 150 {
		t.Errorf("the README has %d lines, want at most 150; details belong in docs", n)
	}
	for name := range readDocuments(t, os.DirFS(root)) {
		if strings.HasPrefix(name, "docs/") && !strings.Contains(string(readme), "]("+name+")") {
			t.Errorf("the README does not link %s", name)
		}
	}
}
