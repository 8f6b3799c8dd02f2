package diagnosis

import (
	"fmt"
	"slices"
	"strings"

	"dfs/cmd/internal/diagnosis/kind"
	"dfs/cmd/internal/printable"
	"dfs/fs"
)

// Severity says how urgent a finding is.
type Severity = kind.Severity

// The severities.
const Critical, Warning, Unknown = kind.Critical, kind.Warning, kind.Unknown

// Finding is one problem. Its JSON form is public.
type Finding struct {
	Name     string // identifies the kind of problem for programs
	Cause    string // one line
	Remedy   string // one line: what the operator should do
	Subject  string // tells findings of one name apart: a node, "node:disk", or the like
	Severity Severity
	// Command is the command in Remedy that ends the finding, if there is one.
	Command  []string `json:",omitempty"`
	Accepted bool     `json:"-"` // by an operator, so it counts as no problem

	variant string // see fs.Gravity
	size    uint64
}

// subjectMax is what the history keeps of a subject, bytes.
const subjectMax = 128

// NewFinding returns a finding with the severity of its kind.
func NewFinding(k *kind.Kind, subject, cause, remedy string) Finding {
	return Finding{Name: k.Name, Cause: cause, Remedy: remedy, Subject: subject[max(0, len(subject)-subjectMax):],
		Severity: k.Severity}
}

// Is reports whether the finding has one of some kinds.
func (f *Finding) Is(kinds ...*kind.Kind) bool {
	return slices.ContainsFunc(kinds, func(k *kind.Kind) bool { return k.Name == f.Name })
}

func (f *Finding) String() string {
	return fmt.Sprintf("! %s\n  → %s\n", printable.Line(strings.ReplaceAll(f.Cause, "\n", " ")), printable.Line(f.Remedy))
}

// Gravity says how bad the finding is.
func (f *Finding) Gravity() fs.Gravity {
	return fs.Gravity{Severity: string(f.Severity), Variant: f.variant, Size: f.size}
}

// IsWorseThan reports whether the finding has another cause than before, a worse severity, or has grown by
// more than half.
func (f *Finding) IsWorseThan(before fs.Gravity) bool {
	return f.variant != before.Variant || f.Severity.Compare(Severity(before.Severity)) < 0 ||
		f.size > before.Size+before.Size/2
}

func (f *Finding) sized(size uint64) *Finding {
	f.size = size
	return f
}

func (f *Finding) because(variant string) *Finding {
	f.variant = variant
	return f
}

// theCommand stands in a remedy for the arguments of curedBy. No name or path contains it.
const theCommand = "\x00"

// curedBy sets Command to dfs with some arguments, and puts it into the remedy as a shell would take it.
func (f *Finding) curedBy(args ...string) *Finding {
	if len(args) == 0 {
		return f
	}
	f.Command = append([]string{"dfs"}, args...)
	words := slices.Clone(f.Command)
	for i, word := range words {
		words[i] = printable.ShellWord(word)
	}
	f.Remedy = strings.Replace(f.Remedy, theCommand, `"`+strings.Join(words, " ")+`"`, 1)
	return f
}

// A report collects findings. The result of an addition is valid until the next one.
type report struct{ list []Finding }

func (r *report) add(f Finding) *Finding {
	r.list = append(r.list, f)
	return &r.list[len(r.list)-1]
}

func (r *report) has(kinds ...*kind.Kind) bool {
	return slices.ContainsFunc(r.list, func(f Finding) bool { return f.Is(kinds...) })
}
