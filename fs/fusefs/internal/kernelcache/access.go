package kernelcache

import "dfs/fs"

// A raise of the size makes the kernel ignore the reply to a GETATTR, and so a new mode or owner in it.
// So the mount must know which of these the kernel has. It keeps them in the ledger, for the next process.

// mayRaiseForStat reports whether a GETATTR without a file handle should raise the size: during a
// truncation or fallocate(2), Linux 7.3 limits the result of stat(2) to the kernel's size. There is no
// raise if the kernel may need a new mode or owner.
func (p *pages) mayRaiseForStat(a *fs.Attr) (may bool) {
	p.withOpen(a.Ino, func(t *fileState) { may = t.mayBeBehind(a) && t.hasAccessOf(a) })
	return may
}

func (t *fileState) hasAccessOf(a *fs.Attr) bool {
	return t.access != nil && t.access.Mode == a.Mode && t.access.UID == a.UID && t.access.GID == a.GID
}

// noteAccess records that the kernel has the mode and the owner in a; mu is held. A crash between its
// steps leaves no record, which means that they are not known.
func (p *pages) noteAccess(t *fileState, a *fs.Attr) {
	if !t.hasAccessOf(a) {
		p.ledger.Access.Remove(t.access)
		t.access = p.ledger.AddAccess(a)
	}
}

// inheritAccess takes over the records of the files that are still open. It trusts only those of the
// process just before: version 0.4.0 serves a mount without keeping them current.
func (p *pages) inheritAccess() {
	process := p.ledger.Process.Load()
	for _, record := range p.ledger.Access.Inherited() {
		kept := record.Process+1 == process &&
			p.withOpen(record.Ino, func(t *fileState) { t.access, record.Process = record, process })
		if !kept {
			p.ledger.Access.Remove(record)
		}
	}
}
