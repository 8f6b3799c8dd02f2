package config

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"dfs/fs/textfile"
)

type entry struct {
	name, value string // the value in the form that a flag accepts: a list is comma-separated
	items       int    // of a list
}

// ReadFile returns the options in a file for --config, by name. A list has commas. The error of a file that
// cannot be opened is that of package os.
func ReadFile(path string) (map[string]string, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close() // nothing was written
	entries, err := readFile(path)
	options := map[string]string{}
	for _, e := range entries {
		options[e.name] = e.value
	}
	return options, err
}

// readFile reads flat YAML mappings from option names to scalars or lists of scalars. It keeps the
// order of the file. All documents in the file count.
func readFile(path string) (entries []entry, err error) {
	data, err := textfile.Read(path)
	if err != nil {
		return nil, usagef("configuration file: %v", err)
	}
	for documents := yaml.NewDecoder(bytes.NewReader(data)); ; {
		var doc yaml.Node
		if err := documents.Decode(&doc); errors.Is(err, io.EOF) {
			return entries, nil
		} else if err != nil {
			return nil, usagef("%s: %v", path, err)
		}
		if len(doc.Content) == 0 || doc.Content[0].Tag == nullTag {
			continue
		}
		if entries, err = appendEntries(entries, doc.Content[0]); err != nil {
			return nil, usagef("%s, %v", path, err)
		}
	}
}

// nullTag is the tag of a missing value, of ~ and of null.
const nullTag = "!!null"

func appendEntries(entries []entry, m *yaml.Node) ([]entry, error) {
	if m.Kind != yaml.MappingNode {
		return nil, fmt.Errorf("line %d: want lines of \"option: value\"", m.Line)
	}
	for pair := range slices.Chunk(m.Content, 2) {
		k := pair[0]
		values, ok := scalars(pair[1])
		if !ok || k.Kind != yaml.ScalarNode {
			return nil, fmt.Errorf("line %d: the value of %q must be a scalar or a list of scalars", k.Line, k.Value)
		}
		if slices.ContainsFunc(entries, func(e entry) bool { return e.name == k.Value }) {
			return nil, fmt.Errorf("line %d: %q is set twice", k.Line, k.Value)
		}
		entries = append(entries, entry{k.Value, strings.Join(values, ","), len(values)})
	}
	return entries, nil
}

func scalars(n *yaml.Node) (values []string, ok bool) {
	switch {
	case n.Kind == yaml.AliasNode && n.Alias.Kind == yaml.ScalarNode:
		return scalars(n.Alias)
	case n.Tag == nullTag:
		return nil, true
	case n.Kind == yaml.ScalarNode:
		return []string{strings.TrimRight(n.Value, "\n")}, true // a block after | or > ends with a newline
	case n.Kind != yaml.SequenceNode:
		return nil, false
	}
	for _, item := range n.Content {
		value, ok := scalars(item)
		if !ok || item.Kind == yaml.SequenceNode {
			return nil, false
		}
		values = append(values, value...)
	}
	return values, true
}
