package lease

import "dfs/fs"

// Guess makes optional revocations for inodes on which a session will probably want leases of the
// mode m. They go only to sessions for which the next Take has a revocation anyway, and are returned
// with that. The table does not remember them: to the table, a lease that a mount releases for this
// reason is released unasked.
func (t *Table) Guess(s fs.SessionID, m Mode, inos []fs.Ino) {
	asked := map[fs.SessionID]bool{}
	for _, r := range t.recalls {
		asked[r.Session] = r.Session != s
	}
	keep := Shared
	if m == Exclusive {
		keep = None
	}
	for _, ino := range inos {
		i := t.inodes[ino]
		if i == nil {
			continue
		}
		for _, h := range i.holders {
			if asked[h.session] && h.mode > keep && !h.revoked {
				t.recalls = append(t.recalls, Recall{Session: h.session, Ino: ino, Seq: h.seq, To: keep, Optional: true})
			}
		}
	}
}
