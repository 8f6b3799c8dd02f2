package backup

import (
	"cmp"
	"context"
	"os"
	"sync"

	"dfs/cmd/dfs/internal/scratch"
	"dfs/cmd/internal/pieces"
	"dfs/fs/durable"
)

const (
	// spillAfter is how many bytes of pieces a command reads before it keeps any in a file.
	spillAfter = 32 << 20
	// spillMax bounds that file. It also takes at most a quarter of the free space.
	spillMax = 32 << 30
)

// spill keeps the pieces from a bucket in a temporary file, as far as there is space. A large restore reads
// each of them several times, and they do not fit into the memory. No failure of the file matters.
type spill struct {
	r    *Repository
	temp string

	mu     sync.Mutex
	passed int64 // bytes that were read from the repository
	file   *os.File
	end    int64
	room   int64 // for file; negative: it is not needed, or has failed
	at     map[pieces.ID]fileRange
}

type fileRange struct{ off, length int64 }

func (r *Repository) newSpill(temp string) *spill {
	s := &spill{r: r, temp: temp, at: map[pieces.ID]fileRange{}}
	if !r.isBucket() {
		s.room = -1
	}
	return s
}

func (s *spill) close() {
	_ = s.file.Close() // the content is not needed any more, and a nil file only returns an error
}

// read is readPiece.
func (s *spill) read(ctx context.Context, id pieces.ID) ([]byte, error) {
	s.mu.Lock()
	kept, isKept := s.at[id]
	s.mu.Unlock()
	if isKept {
		content := make([]byte, kept.length)
		if _, err := s.file.ReadAt(content, kept.off); err == nil && s.r.pieceKey().IDOf(content) == id {
			return content, nil
		}
	}
	content, err := s.r.readPiece(ctx, id)
	if err == nil {
		s.keep(id, content)
	}
	return content, err
}

func (s *spill) keep(id pieces.ID, content []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	length := int64(len(content))
	s.passed += length
	if s.passed < spillAfter || s.room < 0 {
		return
	}
	if s.file == nil {
		s.open()
	}
	if s.end+length > s.room {
		return
	}
	if _, err := s.file.WriteAt(content, s.end); err != nil {
		s.room = -1
		return
	}
	s.at[id] = fileRange{s.end, length}
	s.end += length
}

func (s *spill) open() {
	_, free, err := durable.DiskSpace(cmp.Or(s.temp, os.TempDir()))
	if err == nil {
		s.file, err = scratch.File(s.temp)
	}
	s.room = int64(min(free/4, spillMax))
	if err != nil {
		s.room = -1
	}
}
