package report

import (
	"slices"
	"strings"
)

// headline has the rows of the README's table. They are fixed, so that it shows dfs where it is slow, too.
var headline = []struct {
	setting, label string
	rows           []string
}{
	{"one", "one mount", []string{"tree: unpack", "large: write in order, fsync", "sync: append 4 KiB, fsync"}},
	{"three", "three mounts", []string{"read another mount's tree", "write a file that another mount watches",
		"the watcher's slowest `stat`"}},
}

// Headline returns a short table in Markdown that compares a system with others in all settings. It is
// empty if they have no row in common.
func (r *Results) Headline(ours string, others ...string) string {
	table := &Setting{Systems: append([]string{ours}, others...)}
	for _, part := range headline {
		s := r.setting(part.setting)
		if s == nil {
			continue
		}
		for _, row := range s.Rows {
			compares := func(other string) bool { return row.ratio(ours, other) != missing }
			if slices.Contains(part.rows, row.Name) && slices.ContainsFunc(others, compares) {
				labelled := *row
				labelled.Name = part.label + " – " + row.Name
				table.Rows = append(table.Rows, &labelled)
			}
		}
	}
	if len(table.Rows) == 0 {
		return ""
	}
	var out strings.Builder
	out.WriteString("### Headline\n\n")
	table.writeTable(&out)
	return out.String()
}
