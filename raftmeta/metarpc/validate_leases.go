package metarpc

import (
	"fmt"

	"google.golang.org/protobuf/proto"

	"dfs/fs"
	"dfs/raftmeta/metapb"
)

// checkWish checks that a call asks for leases only together with a session.
func checkWish(w *metapb.Wish) error {
	if w.GetWant() > uint32(fs.LeaseExclusive) {
		return invalid("a lease of mode %d", w.GetWant())
	}
	if w.GetSession() == 0 && (w.GetWant() > 0 || w.GetEpoch() > 0) || w.GetSession() > 0 && w.GetEpoch() == 0 {
		return invalid("a lease request of session %d with epoch %d", w.GetSession(), w.GetEpoch())
	}
	if w.GetPage() && w.GetWant() != uint32(fs.LeaseShared) {
		return invalid("a lease request for a page with mode %d", w.GetWant())
	}
	if n := max(len(w.GetChanged()), len(w.GetCompact())); n > fs.TxOpsMax {
		return fmt.Errorf("request refused: %d changed files, at most %d: %w", n, fs.TxOpsMax, fs.ErrTooLarge)
	}
	if n := len(w.GetOpen()); n > 2*fs.TxOpsMax {
		return fmt.Errorf("request refused: %d open files, at most %d: %w", n, 2*fs.TxOpsMax, fs.ErrTooLarge)
	}
	if n := len(w.GetAlso()); n > fs.AlsoMax {
		return fmt.Errorf("request refused: %d other files, at most %d: %w", n, fs.AlsoMax, fs.ErrTooLarge)
	}
	if n := max(int64(len(w.GetUpgrade())), int64(len(w.GetWalkDirs())), int64(w.GetWalkEntries())); n > fs.GuessMax {
		return fmt.Errorf("request refused: a guess of %d inodes, at most %d: %w", n, fs.GuessMax, fs.ErrTooLarge)
	}
	return nil
}

// checkLeases refuses arrays of different lengths and lists of more than limit leases.
func checkLeases(l *metapb.Leases, limit int) error {
	n := len(l.GetInos())
	if n > limit {
		return fmt.Errorf("request refused: %d leases, at most %d: %w", n, limit, fs.ErrTooLarge)
	}
	if len(l.GetModes()) != n || len(l.GetSeqs()) != n && len(l.GetSeqs()) != 0 {
		return invalid("%d leases with %d modes and %d sequence numbers", n, len(l.GetModes()), len(l.GetSeqs()))
	}
	for k, ino := range l.GetInos() {
		if err := checkIno(ino); err != nil {
			return err
		}
		if mode := l.GetModes()[k]; mode > byte(fs.LeaseExclusive) {
			return invalid("a lease of mode %d", mode)
		}
	}
	return nil
}

// checkHeld limits the total size of a Hello. A lease takes at most as much space as two pins.
func checkHeld(h *metapb.Hello) error {
	if n := len(h.GetPins()) + 2*len(h.GetLeases().GetInos()); n > pinsMax {
		return fmt.Errorf("request refused: %d pins and %d leases: %w", len(h.GetPins()), len(h.GetLeases().GetInos()),
			fs.ErrTooLarge)
	}
	if len(h.GetLeases().GetInoGaps()) == 0 {
		return checkLeases(h.GetLeases(), fs.LeasesMax)
	}
	if n := proto.Size(h); n > fs.TxBytesMax {
		return fmt.Errorf("request refused: pins and leases take %d bytes: %w", n, fs.ErrTooLarge)
	}
	return checkLeases(withoutGaps(h.GetLeases()), fs.ManyLeasesMax)
}
