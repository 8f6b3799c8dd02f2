package raftlog

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/storage/internal/ondisk"
)

// verify reads all stable values, and the entries, so that damage is found before Raft starts. It stops
// after limit; then VerifyRest does the rest. synced is the index up to which the log was synced.
func (l *Log) verify(synced uint64, limit time.Duration) error {
	last, err := l.wal.LastIndex()
	if err != nil {
		return err
	}
	if last < synced {
		return fmt.Errorf("the log ends at entry %d, but entries up to %d were written: "+
			"the end of the log is lost or damaged: %w", last, synced, fs.ErrCorrupt)
	}
	l.unverified = last
	began := time.Now()
	for more := true; more && time.Since(began) < limit; {
		if _, more, err = l.verifySome(); err != nil {
			return err
		}
	}
	for _, key := range stableKeys {
		if _, err := l.get([]byte(key)); err != nil {
			return err
		}
	}
	return l.syncedIndex.write(last)
}

// verifyStep is how many entries are verified at once. An entry may have 1 MiB, and more.
const verifyStep = 256

// verifySome verifies the newest entries that are not verified yet, and returns their size. more says
// that there are others before them.
func (l *Log) verifySome() (bytes int, more bool, err error) {
	first, last, err := l.Bounds()
	if err != nil {
		return 0, false, err
	}
	first = max(first, 1)
	l.unverified = min(l.unverified, last) // Raft may have deleted the end of the log, or all of it
	begin := max(first, l.unverified-min(l.unverified, verifyStep)+1)
	for i := begin; i <= l.unverified; i++ {
		var entry raft.Log
		if err := l.read(i, &entry); err != nil {
			return 0, false, err
		}
		bytes += entryBytes(&entry)
	}
	l.unverified = begin - 1
	l.bytesBefore.Add(int64(bytes))
	return bytes, begin > first, nil
}

// VerifyRest verifies the entries for which there was no time when the log was opened, until ctx ends.
// It reads about ondisk.VerifyRate per second. Errors are reported to Config.Fail.
func (l *Log) VerifyRest(ctx context.Context) {
	for more := true; more; {
		var bytes int
		var err error
		bytes, more, err = l.verifySome()
		switch {
		case errors.Is(err, fs.ErrCorrupt), fs.AsSystemError(err) != nil:
			_ = l.setFailed(err, false)
			return
		case errors.Is(err, raft.ErrLogNotFound): // Raft has deleted the entry meanwhile
			more = true
		case err != nil: // the log is closed
			return
		}
		if retry.Sleep(ctx, time.Duration(bytes)*time.Second/ondisk.VerifyRate) != nil {
			return
		}
	}
}
