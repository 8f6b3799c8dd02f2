package backup

import (
	"bufio"
	"io"
	"math"
	"os"

	"dfs/cmd/dfs/internal/scratch"
)

// surplusList has the names of the stored blobs that a new backup does not need, in a temporary file. So
// its pruning need not list the place again. Each name is only a candidate: damage can keep a blob from
// being deleted, but deletes none that a backup needs.
type surplusList struct {
	file *os.File
	to   *bufio.Writer
}

// newSurplusList returns nil if there is no file for it.
func newSurplusList(temp string) *surplusList {
	f, err := scratch.File(temp)
	if err != nil {
		return nil
	}
	return &surplusList{f, bufio.NewWriter(f)}
}

func (l *surplusList) add(o object) {
	if l != nil {
		_, _ = l.to.WriteString(o.name + "\n") // isComplete reports the error
	}
}

func (l *surplusList) isComplete() bool { return l != nil && l.to.Flush() == nil }

// list is like objects.list. The list must be complete.
func (l *surplusList) list(yield func(object, error) bool) {
	lines := bufio.NewScanner(io.NewSectionReader(l.file, 0, math.MaxInt64))
	for lines.Scan() {
		if !yield(object{name: lines.Text()}, nil) {
			return
		}
	}
	if lines.Err() != nil {
		yield(object{}, temporaryFileError(lines.Err()))
	}
}

func (l *surplusList) close() {
	if l != nil {
		_ = l.file.Close() // the content is not needed any more
	}
}
