package backup

import (
	"context"
	"slices"
	"time"

	"dfs/cmd/internal/pieces"
)

// pieceList has the pieces that a place has listed. It takes 32 bytes for each, and a piece has the
// metadata of about 80 files.
type pieceList struct {
	all        []listedPiece // by id
	bytes      uint64        // of all copies
	unfinished []string      // objects that interrupted writes have left
}

type listedPiece struct {
	id     pieces.ID
	size   uint32 // of the first copy
	copies copySet
	// hasOddSize: a copy is empty, or the copies differ. A power cut does that to some filesystems.
	hasOddSize bool
	// isUnusable: a new backup must write the piece again if it needs it. It is damaged, archived, or expires soon.
	isUnusable bool
	isNeeded   bool // by a backup that stays
	isInNewest bool // the newest backup has it, so no earlier pruning has deleted it
}

// listPieces lists all pieces. Those with a copy that is older than renewAfter are unusable, unless that is 0.
func (r *Repository) listPieces(ctx context.Context, renewAfter time.Duration) (*pieceList, error) {
	l := &pieceList{}
	for o, err := range r.list(ctx, piecesDir) {
		if err != nil {
			return nil, err
		}
		if id, number, ok := parsePieceName(o.name); ok {
			l.all = append(l.all, listedPiece{id: id, size: uint32(o.size), copies: 1 << number, hasOddSize: o.size <= 0,
				isUnusable: o.isArchived || o.isOlderThan(renewAfter)})
			l.bytes += uint64(max(o.size, 0))
		} else if isUnfinishedPiece(o.name) {
			l.unfinished = append(l.unfinished, o.name)
		}
	}
	l.joinCopies()
	return l, nil
}

// joinCopies sorts the list, and leaves one entry for each piece.
func (l *pieceList) joinCopies() {
	slices.SortFunc(l.all, func(a, b listedPiece) int { return a.id.Compare(b.id) })
	joined := l.all[:0]
	for _, p := range l.all {
		if n := len(joined) - 1; n >= 0 && joined[n].id == p.id {
			joined[n].copies |= p.copies
			joined[n].hasOddSize = joined[n].hasOddSize || joined[n].size != p.size
			joined[n].isUnusable = joined[n].isUnusable || p.isUnusable
		} else {
			joined = append(joined, p)
		}
	}
	l.all = slices.Clone(joined)
}

// find returns nil for a piece that is not listed.
func (l *pieceList) find(id pieces.ID) *listedPiece {
	i, found := slices.BinarySearchFunc(l.all, id, func(p listedPiece, id pieces.ID) int { return p.id.Compare(id) })
	if !found {
		return nil
	}
	return &l.all[i]
}

func (l *pieceList) isUsable(id pieces.ID) bool {
	p := l.find(id)
	return p != nil && !p.isUnusable
}

// usable returns the usable pieces. If these are too many, it prefers those of the newest backup.
func (l *pieceList) usable() (known pieces.Known) {
	othersMax := pieces.KnownMax
	for _, p := range l.all {
		if p.isInNewest {
			othersMax--
		}
	}
	for _, p := range l.all {
		if p.isUnusable || !p.isInNewest && othersMax <= 0 {
			continue
		}
		known.Add(p.id)
		if !p.isInNewest {
			othersMax--
		}
	}
	return known
}

func (l *pieceList) markNewest(tree *pieces.Tree) error {
	return tree.Walk(func(id pieces.ID) bool {
		if p := l.find(id); p != nil {
			p.isInNewest = true
		}
		return true
	})
}

// markNeeded marks the pieces of a tree. It does not look below pieces that are marked already. So after
// an error the list must not be used for deletions.
func (l *pieceList) markNeeded(tree *pieces.Tree) error {
	return tree.Walk(func(id pieces.ID) bool {
		p := l.find(id)
		if p == nil {
			return true
		}
		wasNeeded := p.isNeeded
		p.isNeeded = true
		return !wasNeeded
	})
}
