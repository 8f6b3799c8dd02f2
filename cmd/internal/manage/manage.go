// Package manage has the steps of an operator's tasks that both the dfs command and the web console
// offer: it checks what the operator has typed, calls the cluster, and explains refusals.
//
// It checks no rights. The nodes do that for each call.
package manage

import (
	"fmt"
	"time"
)

// Refuse returns an error that wraps kind, a sentinel of package fs, without adding its text to the
// message.
func Refuse(kind error, format string, args ...any) error {
	return &refusal{kind, fmt.Sprintf(format, args...)}
}

type refusal struct {
	kind    error
	message string
}

func (r *refusal) Error() string { return r.message }

func (r *refusal) Unwrap() error { return r.kind }

// SnapshotName returns the name of a snapshot for which the operator has given none.
func SnapshotName(now time.Time) string { return now.Format("2006-01-02_15.04.05") }
