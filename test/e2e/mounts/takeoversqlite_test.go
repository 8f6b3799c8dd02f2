package mounts

import (
	"fmt"
	"strconv"
	"strings"

	"dfs/test/e2e/internal/agent"
	"dfs/test/harness"
)

// sqliteRows adds numbered rows to a database in mount a, one in each transaction.
type sqliteRows struct {
	*proof
	journalMode string
	committed   int // the last row that sqlite3 has confirmed
}

func newSQLite(journalMode string) func(*proof, *runner) activity {
	return func(p *proof, _ *runner) activity {
		s := &sqliteRows{proof: p, journalMode: journalMode}
		create := "pragma journal_mode = " + journalMode + "; create table t (n integer primary key, filler)"
		if err := s.query(p.a, create).Failure(); err != nil {
			p.t.Fatal(err)
		}
		return s
	}
}

// query runs SQL statements. SQLite commits by deleting its journal, and syncs that deletion only
// with "synchronous = extra".
func (s *sqliteRows) query(at place, statements string) harness.Result {
	return harness.Command{Timeout: 3 * agent.WaitMax, Argv: []string{"stdbuf", "-oL", "sqlite3", "-bail",
		at.path(s.journalMode + ".db"), "pragma synchronous = extra; " + statements}}.Exec()
}

func (s *sqliteRows) step() error {
	r := s.query(s.a, strings.Repeat("insert into t values (null, randomblob(300)); select max(n) from t;", 20))
	for line := range strings.FieldsSeq(r.Out) {
		n, err := strconv.Atoi(line)
		if err != nil || n <= s.committed {
			return breachf("the new row is %q, but row %d was committed", line, s.committed)
		}
		s.committed = n
	}
	if r.Hung {
		return breach{r.Failure()}
	}
	return r.Failure()
}

func (s *sqliteRows) finish() error {
	r := s.query(s.b, "pragma integrity_check; select count(*) from t")
	if want := fmt.Sprintf("ok\n%d\n", s.committed); r.Out != want {
		return fmt.Errorf("the other mount finds %q, want %q: %w", r.Out, want, r.Failure())
	}
	s.t.Logf("SQLite has all %d rows in the mode %s", s.committed, s.journalMode)
	return nil
}
