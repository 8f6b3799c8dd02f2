package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// entry says why the simulation need not reach all blocks of a function.
type entry struct {
	tests  []function // together they reach these blocks
	reason string     // why no test does, instead or in addition
}

func (e entry) isEmpty() bool { return len(e.tests) == 0 && e.reason == "" }

// format returns the entry as it is written in the section of a package.
func (e entry) format(pkg string) string {
	var words []string
	for _, t := range e.tests {
		words = append(words, strings.TrimPrefix(t.pkg+"."+t.name, pkg+"."))
	}
	if e.reason != "" {
		words = append(words, "--", e.reason)
	}
	return strings.Join(words, " ")
}

// readRecord reads the files in dir. Their lines look like these, and a comment begins with "#":
//
//	[fs/vfs/cache]
//	Cache.Drop TestOfThisPackage fs/vfs.TestOfAnotherPackage
//	mustFit -- the reason why no test reaches some of its blocks
func readRecord(dir string) (map[function]entry, error) {
	paths, _ := filepath.Glob(filepath.Join(dir, "*.txt")) // the pattern is valid
	record := map[function]entry{}
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		if err := parseRecord(string(text), record); err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
	}
	return record, nil
}

func parseRecord(text string, record map[function]entry) error {
	pkg := ""
	for i, line := range strings.Split(text, "\n") {
		line, _, _ = strings.Cut(line, "#")
		line, reason, _ := strings.Cut(line, " -- ")
		words := strings.Fields(line)
		if len(words) == 0 {
			continue
		}
		if strings.HasPrefix(words[0], "[") {
			pkg = strings.Trim(words[0], "[]")
			continue
		}
		fn, e := function{pkg, words[0]}, entry{reason: strings.TrimSpace(reason)}
		for _, test := range words[1:] {
			if in, name, ok := strings.Cut(test, "."); ok {
				e.tests = append(e.tests, function{in, name})
			} else {
				e.tests = append(e.tests, function{pkg, test})
			}
		}
		if pkg == "" || e.isEmpty() || !record[fn].isEmpty() {
			return fmt.Errorf("line %d: %s must follow a [package], occur once, and have a test or a reason", i+1, fn.name)
		}
		record[fn] = e
	}
	return nil
}
