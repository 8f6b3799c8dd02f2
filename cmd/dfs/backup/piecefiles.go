package backup

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"
	"sync"

	"github.com/klauspost/compress/flate"

	"dfs/cmd/internal/pieces"
	"dfs/fs"
)

const (
	// piecesDir has the metadata of all backups. They share its pieces, and the loss of one would spoil
	// them all. So each piece has pieceCopies objects.
	piecesDir   = "pieces"
	pieceCopies = 2

	// The first byte of an object says how it holds the piece.
	formDeflated = 'd' // RFC 1951
	formPadded   = 'p' // the length as a varint, the content, and zeros
	// Encrypted pieces are not compressed, and their sizes are multiples of padBytes. Otherwise the sizes
	// would tell of names and contents.
	padBytes = 4 << 10
)

// deflaters has *flate.Writer, each of which takes a MiB.
var deflaters sync.Pool

// pieceName returns the name of the object with a copy of a piece. The copies are numbered from 0.
func pieceName(id pieces.ID, number int) string {
	return fmt.Sprintf("%s/%d/%02x/%s", piecesDir, number+1, id[0], id)
}

// parsePieceName is the inverse of pieceName.
func parsePieceName(name string) (id pieces.ID, number int, ok bool) {
	id, ok = pieces.ParseID(path.Base(name))
	for number := range pieceCopies {
		if ok && name == pieceName(id, number) {
			return id, number, true
		}
	}
	return id, 0, false
}

// isUnfinishedPiece reports whether an interrupted write has left an object.
func isUnfinishedPiece(name string) bool {
	name, isTemp := strings.CutSuffix(name, tempSuffix)
	_, _, ok := parsePieceName(name)
	return isTemp && ok
}

func (r *Repository) pieceKey() pieces.Key {
	if e := r.encryption(); e != nil {
		return e.pieceKey
	}
	return nil
}

// putPiece writes some copies of a piece.
func (r *Repository) putPiece(ctx context.Context, id pieces.ID, content []byte, copies copySet) error {
	data, err := r.packPiece(content)
	for number := range pieceCopies {
		if err == nil && copies.has(number) {
			err = r.put(ctx, pieceName(id, number), bytes.NewReader(data))
		}
	}
	return err
}

func (r *Repository) packPiece(content []byte) ([]byte, error) {
	if r.encryption() != nil {
		data := append(binary.AppendUvarint([]byte{formPadded}, uint64(len(content))), content...)
		return append(data, make([]byte, -len(data)&(padBytes-1))...), nil
	}
	data := bytes.NewBuffer([]byte{formDeflated})
	w, isReused := deflaters.Get().(*flate.Writer)
	if !isReused {
		w, _ = flate.NewWriter(nil, flate.DefaultCompression) // only an unknown level fails
	}
	defer deflaters.Put(w)
	w.Reset(data)
	_, err := w.Write(content)
	err = errors.Join(err, w.Close())
	return data.Bytes(), err
}

// unpackPiece returns anything for damaged data.
func unpackPiece(data []byte) []byte {
	if padded, ok := bytes.CutPrefix(data, []byte{formPadded}); ok {
		if n, length := binary.Uvarint(padded); length > 0 && n <= uint64(len(padded)-length) {
			return padded[length:][:n]
		}
	}
	if deflated, ok := bytes.CutPrefix(data, []byte{formDeflated}); ok {
		content, err := io.ReadAll(io.LimitReader(flate.NewReader(bytes.NewReader(deflated)), pieces.BytesMax))
		if err == nil {
			return content
		}
	}
	return nil
}

// readCopy reads one copy of a piece once, and verifies it.
func (r *Repository) readCopy(ctx context.Context, id pieces.ID, number int) ([]byte, error) {
	name := pieceName(id, number)
	f, err := r.get(ctx, name)
	if err != nil {
		return nil, err
	}
	defer f.Close() // errors do not matter after reading
	data, err := io.ReadAll(io.LimitReader(f, pieces.BytesMax+2*padBytes))
	if err != nil {
		return nil, fmt.Errorf("read %s from %s: %w", name, r, err)
	}
	content := unpackPiece(data)
	if r.pieceKey().IDOf(content) != id {
		return nil, fmt.Errorf("%s does not match its checksum: %w", name, fs.ErrCorrupt)
	}
	return content, nil
}

// readPiece returns the verified content of a piece from any copy.
func (r *Repository) readPiece(ctx context.Context, id pieces.ID) (content []byte, err error) {
	err = confirmDamage(ctx, func() (failure error) {
		for number := range pieceCopies {
			var err error
			if content, err = r.readCopy(ctx, id, number); !isUnreadable(err) {
				return errors.Join(err, context.Cause(ctx))
			}
			if !errors.Is(failure, errArchived) {
				failure = err
			}
		}
		return failure
	})
	return content, unreadablePiece(err)
}

// unreadablePiece returns pieces.ErrUnreadable with fs.ErrCorrupt or errArchived. So a missing piece is not
// taken for a missing file or backup.
func unreadablePiece(err error) error {
	switch {
	case errors.Is(err, errArchived):
		return fmt.Errorf("%w: %w", pieces.ErrUnreadable, err)
	case isDamage(err):
		return fmt.Errorf("%w (%v): %w", pieces.ErrUnreadable, err, fs.ErrCorrupt)
	}
	return err
}

// copySet has a bit for each copy of a piece.
type copySet uint8

const allCopies copySet = 1<<pieceCopies - 1

func (s copySet) has(number int) bool { return s&(1<<number) != 0 }

// checkedPiece is the result of reading all copies of a piece.
type checkedPiece struct {
	content  []byte // nil: no copy is readable
	damaged  copySet
	archived error
}

func (r *Repository) checkPiece(ctx context.Context, id pieces.ID) (p checkedPiece, _ error) {
	for number := range pieceCopies {
		err := confirmDamage(ctx, func() error {
			content, err := r.readCopy(ctx, id, number)
			if err == nil {
				p.content = content
			}
			return err
		})
		switch {
		case isDamage(err):
			p.damaged |= 1 << number
		case errors.Is(err, errArchived):
			p.archived = err
		case err != nil:
			return p, err
		}
	}
	return p, context.Cause(ctx)
}
