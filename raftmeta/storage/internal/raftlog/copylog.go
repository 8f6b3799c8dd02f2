package raftlog

import (
	"errors"
	"fmt"
	"math"
	"os"
	"time"

	"github.com/hashicorp/raft"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"dfs/fs"
	"dfs/fs/durable"
	"dfs/raftmeta/storage/internal/ondisk"
)

// A log that cannot be used as it is (see Log.mustCopy) is replaced by a copy when it is opened:
//
//	wal.copy   is being written; deleted at the next start
//	wal.next   is complete and synced, and takes the place of wal, also after a crash
const (
	copySuffix = ".copy"
	NextSuffix = ".next"
)

// copyBytes is about how many bytes of entries are copied with one sync.
const copyBytes = 4 << 20

// Open opens the log in dir, or creates it, and verifies its newest entries for about as long as
// verifyFor says; see Log.VerifyRest.
// Of c it uses neither Dir nor the fields about the state. ErrNoSpace: the disk is full, or has no
// space for a copy of the log.
func Open(dir string, c *ondisk.Config, verifyFor time.Duration) (*Log, error) {
	if err := finishReplaceLog(dir, c.Faults); err != nil {
		return nil, fmt.Errorf("replace the log by its copy: %w", err)
	}
	l, err := openFiles(dir, c, verifyFor)
	if err != nil || l.mustCopy == "" {
		return l, err
	}
	c.Logger.Info("copying the log", "reason", l.mustCopy)
	if err := l.replace(dir, c); err != nil {
		return nil, fmt.Errorf("copy the log: %w", err)
	}
	return openFiles(dir, c, verifyFor)
}

// whyCopy returns the value of l.mustCopy.
func (l *Log) whyCopy(files *segmentFiles) string {
	switch {
	case l.isPlain():
		return "encryption was switched on"
	case files.sealed:
		return "the node was killed after it had completed a segment"
	}
	return ""
}

// isPlain reports whether the log has entries that are not encrypted, although they should be.
// There are no logs with both kinds of entries.
func (l *Log) isPlain() bool {
	var entry raft.Log
	first, err := l.wal.FirstIndex()
	return l.keys != nil && err == nil && first > 0 && l.decode(first, &entry) == nil && entry.Type&sealedType == 0
}

// segmentFiles finds out whether the last segment is already sealed, which means that it has its
// index. raft-wal adds a new segment after that. If the process is killed in between, raft-wal can
// open the log, but refuses all writes with ErrSealed.
type segmentFiles struct {
	*segment.Filer
	sealed bool
}

// RecoverTail implements types.SegmentFiler.
func (f *segmentFiles) RecoverTail(info types.SegmentInfo) (types.SegmentWriter, error) {
	w, err := f.Filer.RecoverTail(info)
	if err == nil {
		f.sealed, _, err = w.Sealed()
	}
	return w, err
}

// awaitSegment waits until raft-wal has added a segment, if the last one is sealed. It uses that each
// deletion does so, and deletes nothing.
func (l *Log) awaitSegment() { _ = l.wal.DeleteRange(math.MaxUint64, math.MaxUint64) }

// replace replaces the log in dir by a copy. It closes l.
func (l *Log) replace(dir string, c *ondisk.Config) error {
	err := l.disk.Admit(int(l.BytesWritten())) // so that it usually fails early
	if err == nil {
		err = l.copyTo(dir+copySuffix, *c)
	}
	if err = errors.Join(err, l.Close()); err == nil {
		err = c.Faults.At("log.copied")
	}
	if err == nil {
		err = durable.Rename(dir+copySuffix, dir+NextSuffix)
	}
	if err == nil {
		err = c.Faults.At("log.replace")
	}
	if err != nil {
		return err
	}
	return finishReplaceLog(dir, c.Faults)
}

// copyTo writes all entries and stable values to a new log in dir, and syncs it.
func (l *Log) copyTo(dir string, c ondisk.Config) (err error) {
	c.Fail, c.Synced, c.IsLeader = func(error) {}, nil, nil // the error is returned
	to, err := openFiles(dir, &c, time.Minute)              // it is empty
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, to.Close(), durable.SyncDir(dir)) }()
	if l.Restored() {
		if err := to.writeOrigin(origin{}); err != nil { // which no file has
			return err
		}
	}
	for _, key := range stableKeys {
		value, err := l.get([]byte(key))
		if err == nil && len(value) > 0 {
			err = to.Set([]byte(key), value)
		}
		if err != nil {
			return err
		}
	}
	first, last, err := l.Bounds()
	if err != nil || first == 0 {
		return err
	}
	var batch []*raft.Log
	size := 0
	for i := first; i <= last; i++ {
		entry := &raft.Log{}
		if err := l.read(i, entry); err != nil {
			return err
		}
		batch, size = append(batch, entry), size+len(entry.Data)
		if size < copyBytes && i < last {
			continue
		}
		if err := to.StoreLogs(batch); err != nil {
			return err
		}
		batch, size = nil, 0
	}
	return nil
}

// finishReplaceLog completes the replacement of the log in dir, if replace has begun it, and
// deletes an incomplete copy.
func finishReplaceLog(dir string, faults fs.Faults) error {
	if err := os.RemoveAll(dir + copySuffix); err != nil {
		return err
	}
	if _, err := os.Stat(dir + NextSuffix); errors.Is(err, os.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	err := os.RemoveAll(dir)
	if err == nil {
		err = faults.At("log.removed")
	}
	if err != nil {
		return err
	}
	return durable.Rename(dir+NextSuffix, dir)
}
