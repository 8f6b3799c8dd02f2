package badgerstore

import (
	"errors"
	"fmt"
	iofs "io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/dgraph-io/badger/v4"

	"dfs/fs/durable"
)

const suspectsFile = "SUSPECTS"

// suspects lists the records whose reading has stopped the store; see withValue. The next process
// reports them as damaged without reading them, so that it lives to heal them. The fault may have been
// a passing one, so the process after that tries them again.
type suspects struct {
	path string
	old  []string // from the process before; constant

	mu    sync.Mutex
	added []string
}

// takeSuspects reads and removes the list in dir.
func takeSuspects(dir string) (*suspects, error) {
	s := &suspects{path: filepath.Join(dir, suspectsFile)}
	text, err := os.ReadFile(s.path)
	if errors.Is(err, iofs.ErrNotExist) {
		return s, nil
	}
	if err != nil {
		return nil, err
	}
	s.old = strings.Fields(string(text))
	return s, os.Remove(s.path)
}

// recordName identifies a record by its key and version. Healing writes a new version of the blob,
// so the healed blob does not match the list.
func recordName(item *badger.Item) string { return fmt.Sprintf("%x@%d", item.Key(), item.Version()) }

func (s *suspects) has(item *badger.Item) bool {
	return len(s.old) > 0 && slices.Contains(s.old, recordName(item))
}

// add keeps the old suspects listed. Otherwise two damaged records could stop the store in turns.
func (s *suspects) add(item *badger.Item) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.added = append(s.added, recordName(item))
	return durable.WriteFile(s.path, []byte(strings.Join(slices.Concat(s.old, s.added), "\n")), 0o600)
}
