// Package kind has one row for each kind of finding. docs/reference/findings.md is made from its table.
package kind

import "slices"

// Severity says how urgent a finding is.
type Severity string

// The severities, the worst first.
const (
	Critical Severity = "critical" // calls fail, or data cannot be read
	Warning  Severity = "warning"  // everything works, but less can fail than should
	Unknown  Severity = "unknown"  // the evidence is missing, so anything may be the case
)

// Compare returns a negative number if s is worse than other.
func (s Severity) Compare(other Severity) int {
	order := []Severity{Critical, Warning, Unknown}
	return slices.Index(order, s) - slices.Index(order, other)
}

// Kind is a row of the table.
type Kind struct {
	Name string
	Rating
	Subject string // what tells its findings apart, for the reference page
	Meaning string
}

// Rating has the usual severity of a kind, and the worst that it may mean if that is Unknown.
type Rating struct{ Severity, Worst Severity }

var (
	critical      = Rating{Critical, Critical}
	warning       = Rating{Warning, Warning}
	maybeCritical = Rating{Unknown, Critical}
	maybeWarning  = Rating{Unknown, Warning}
)

// table is in the order of the declarations.
var table []*Kind

func row(name string, r Rating, subject, meaning string) *Kind {
	k := &Kind{name, r, subject, meaning}
	table = append(table, k)
	return k
}

// Named returns nil for a name that this version does not know.
func Named(name string) *Kind {
	if i := slices.IndexFunc(table, func(k *Kind) bool { return k.Name == name }); i >= 0 {
		return table[i]
	}
	return nil
}
