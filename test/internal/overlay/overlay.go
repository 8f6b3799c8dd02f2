// Package overlay changes source files for one build, with "go build -overlay".
package overlay

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
)

// Files has the texts of the changed files, by their absolute paths.
type Files map[string]string

// Root returns the directory of the repository.
var Root = sync.OnceValues(func() (string, error) {
	out, err := exec.Command("go", "env", "GOMOD").Output()
	return filepath.Dir(strings.TrimSpace(string(out))), err
})

// packageClause no longer matches once Edit has added its import.
var packageClause = regexp.MustCompile(`(?m)^package \w+$`)

// Edit changes a file of the repository, on top of earlier changes. It adds the import of package
// knob, which the new text must use.
func (f Files) Edit(file string, change func(text string) (string, error)) error {
	root, err := Root()
	if err != nil {
		return fmt.Errorf("find the repository: %w", err)
	}
	path := filepath.Join(root, file)
	if f[path] == "" {
		source, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		f[path] = string(source)
	}
	f[path], err = change(packageClause.ReplaceAllString(f[path], `$0; import "dfs/test/knob"`))
	if err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	return nil
}

// Write stores the files in dir, and returns the argument for -overlay.
func (f Files) Write(dir string) (string, error) {
	copies := map[string]string{}
	for path, text := range f {
		copies[path] = filepath.Join(dir, fmt.Sprint(len(copies), ".go"))
		if err := os.WriteFile(copies[path], []byte(text), 0o600); err != nil {
			return "", err
		}
	}
	path := filepath.Join(dir, "overlay.json")
	text, err := json.Marshal(struct{ Replace map[string]string }{copies})
	return path, errors.Join(err, os.WriteFile(path, text, 0o600))
}

// Read is the opposite of Write.
func Read(path string) (Files, error) {
	var list struct{ Replace map[string]string }
	text, err := os.ReadFile(path)
	if err := errors.Join(err, json.Unmarshal(text, &list)); err != nil {
		return nil, err
	}
	f := Files{}
	for original, changed := range list.Replace {
		text, readErr := os.ReadFile(changed)
		original, err := filepath.Abs(original)
		if err := errors.Join(readErr, err); err != nil {
			return nil, err
		}
		f[original] = string(text)
	}
	return f, nil
}
