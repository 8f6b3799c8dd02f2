package lease

import (
	"slices"
	"testing"

	"dfs/fs"
)

// courteous returns a world in which one session's time may be over for a while. The inode stands for a
// directory, so the scripts map nothing.
func courteous(r rules, crashes int, scripts ...[]string) *world {
	w := newWorld(r, crashes, 1, scripts...)
	w.takes = true
	return w
}

// absenceChoices are the steps of a courteous session whose time is over. The leader may take its shared
// lease at any moment until the mount gets an acknowledgement. That includes a mount that is only slow,
// and whose keepalives are on their way.
func (w *world) absenceChoices(m *mount, add func(func(), string, ...any)) {
	if w.table.Holds(m.id, 1) == Shared {
		add(func() { w.table.TakeShared(m.id, 1); w.takeRecalls() }, "leader takes the lease of %d", m.id)
	}
	add(func() {
		if !w.rules.keepLapsed {
			w.voidLapsed(m)
		}
		m.now = 0
	}, "%d is back", m.id)
}

func (w *world) voidLapsed(m *mount) {
	before := m.holder.attachment
	m.holder.Lapse(m.now, func(fs.Ino) bool { return true })
	if w.rules.acceptLapsed {
		m.holder.attachment = before
	}
}

func TestLapse_VoidsOnlySharedLeasesThatMayBeTaken(t *testing.T) {
	h := attached(1)
	const dir, file, own = 7, 8, 9
	for ino, mode := range map[fs.Ino]Mode{dir: Shared, file: Shared, own: Exclusive} {
		grant(h, 1, Grant{Ino: ino, Mode: mode, Seq: 1})
	}
	isDir := func(ino fs.Ino) bool { return ino != file }
	end := h.Until()
	if void := h.Lapse(end-1, isDir); void != nil {
		t.Errorf("%v are void before the time is over", void)
	}
	if void := h.Lapse(end, isDir); !slices.Equal(void, []fs.Ino{dir}) {
		t.Errorf("%v are void", void)
	}
	h.Renew(end, end)
	if h.Readable(dir, end) > 0 || h.Readable(file, end) == 0 || h.Readable(own, end) == 0 || len(h.Reclaim()) != 2 {
		t.Error("a void lease is used, or another one is not")
	}
	if _, ok := h.Begin(dir, Shared, end); ok || h.Held(dir).Mode != None {
		t.Error("a void lease counts as held")
	}
}
