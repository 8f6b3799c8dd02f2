package kernelcache

import (
	"testing"

	"golang.org/x/sys/unix"

	"dfs/fs"
	"dfs/fs/internal/ledger"
	"dfs/test/must"
)

func TestMayRaiseForStat_AfterATakeoverOnlyIfTheKernelHasTheMode(t *testing.T) {
	opened := fs.Attr{Ino: 42, Size: 8, Mode: 0o644, UID: 1, GID: 2}
	changed := opened
	changed.Mode = 0o600
	takeOver := func(p *pages) *pages {
		next := &pages{ledger: nextLedger(t, p.ledger)}
		next.countOpen(&fs.Attr{Ino: opened.Ino}, true, func(*fileState) {})
		next.Restore(nil)
		return next
	}
	wantRaises := func(when string, p *pages, forOpened, forChanged bool) {
		t.Helper()
		if o, c := p.mayRaiseForStat(&opened), p.mayRaiseForStat(&changed); o != forOpened || c != forChanged {
			t.Errorf("%s: a raise for the first mode: %v, and for the second: %v", when, o, c)
		}
	}
	p := &pages{ledger: must.Get(ledger.New())}
	t.Cleanup(p.ledger.Close)
	p.Opened(&opened, true)
	p = takeOver(takeOver(p))
	wantRaises("after two takeovers", p, true, false)
	p.changed(&changed)
	p = takeOver(p)
	wantRaises("after a chmod and a takeover", p, false, true)
	p = takeOver(&pages{ledger: nextLedger(t, p.ledger)})
	wantRaises("after a process that keeps no records", p, false, false)

	p.changed(&changed)
	p.Released(opened.Ino, true)
	if left := nextLedger(t, p.ledger).Access.Inherited(); len(left) > 0 {
		t.Errorf("%d records are left of a closed file", len(left))
	}
}

// nextLedger returns a ledger as the next process gets it.
func nextLedger(t *testing.T, l *ledger.Ledger) *ledger.Ledger {
	t.Helper()
	next := must.Get(ledger.Open(must.Get(unix.Dup(l.Descriptor()))))
	t.Cleanup(next.Close)
	must.Succeed(t, next.Load())
	return next
}
