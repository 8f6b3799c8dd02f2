// Package rescuedir writes the unsynced files of a mount to a local disk.
//
//	DIR/2026-01-31T08-15-00Z-k3x7qa2m/  one for each Job; only the user of the process may enter it
//	    .log                            the work itself, for the next mount; see package savedlog
//	    .index                          the paths of other users' files
//	    .created                        the directories that root has created for these files
//	    1000/                           one for each owner of files; locked with flock while in use
//	        README.txt                  lists the files, and the real ranges of incomplete ones
//	        .index                      the same for "dfs rescue"
//	        APPLIED                     that command has put all files back
//	        files/PATH                  files as programs would have read them
//	        incomplete/PATH             files with holes in place of content that is in the cluster
//
// A file moves to "files" when all of it is on the disk, so a crash leaves no partial file there.
//
// A user gets the directory only when nothing more is written in it. Until then it belongs to the
// process. So root never follows a path that another user can change. Caveat: after a crash in
// between, root must hand the directory over with chown -R.
package rescuedir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"
	"time"

	"dfs/fs"
	"dfs/fs/vfs/dirty"
	"dfs/fs/vfs/internal/baseline"
)

// fetchBytesMax bounds what one Job copies from the cluster.
const fetchBytesMax = 1 << 30

// Job is one rescue.
type Job struct {
	Dirs  []string // absolute; the first one that works is used
	Mount string   // the mount point
	Root  Identity // see Index
	Cause error
	Time  time.Time
	Files []File
	Names []Name

	created sync.Once
	dir     string
	dirErr  error
}

// Dir returns the directory of the job. The first call creates it. Any goroutine may call Dir.
func (j *Job) Dir() (string, error) {
	j.created.Do(func() { j.dir, j.dirErr = j.createRoot() })
	return j.dir, j.dirErr
}

// File is a regular file to save.
type File struct {
	Path  string // from the root of the mount; it may contain any bytes
	Attr  fs.Attr
	IsNew bool // its creation is not known to be committed
	// HasGaps says that the file has lost writes before. Only Data is known to be right, so the copy
	// stays incomplete, and is left out of the Index.
	HasGaps bool
	// The content is Data. Where that has nothing, it is what Fetch gets below the offset
	// Committed, and zeros from there on.
	Data      dirty.Segments
	Committed uint64
	// Fetch calls write for all bytes in some sorted ranges, except for holes.
	Fetch func(ctx context.Context, missing []fs.Range, write WriteAt) error

	// These go into the Index.
	ACL       []byte
	KnowsACL  bool
	OwnCtimes []fs.Time
	Dir       baseline.Directory
}

// WriteAt writes bytes at an offset of a file.
type WriteAt func(p []byte, off uint64) error

// Name is a lost name that has no content to save: a symlink to Target, a rename from OldName, or
// else a hard link.
type Name struct {
	Path            string
	UID             uint32
	Target, OldName string
}

// Result says what is on the disk.
type Result struct {
	Dir                  string // empty if there is nothing
	Complete, Incomplete int    // files
}

// Save first makes the data in memory durable. Then it completes the files from the cluster, the
// smallest first, until ctx ends. After an error the result is valid, too.
func (j *Job) Save(ctx context.Context) (Result, error) {
	dir, err := j.Dir()
	if err != nil {
		return Result{}, err
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return Result{}, err
	}
	defer root.Close()
	users, errs := j.createUsers(root)
	var partial []*entry
	for _, u := range users {
		u.writeAll()
		errs = append(errs, u.commit())
		partial = append(partial, u.incomplete()...)
	}
	errs = append(errs, j.writeRootIndex(root, users), syncPath(root, "."))
	complete(ctx, root, partial)

	result := Result{}
	for _, u := range users {
		errs = append(errs, u.commit(), u.handOver(), u.firstFailure(), u.lock.Close())
		result.Incomplete += len(u.incomplete())
		result.Complete += u.countComplete()
	}
	if len(users) > 0 || len(j.Files)+len(j.Names) == 0 {
		result.Dir = root.Name()
	}
	return result, errors.Join(errs...)
}

// createUsers returns a directory for each owner of files or names, as far as they can be made.
func (j *Job) createUsers(root *os.Root) (users []*userDir, errs []error) {
	byUID := map[uint32]*userDir{}
	of := func(uid uint32) *userDir {
		if byUID[uid] == nil {
			byUID[uid] = &userDir{job: j, uid: uid, root: root, dirs: map[string]bool{}}
		}
		return byUID[uid]
	}
	for i := range j.Files {
		u := of(j.Files[i].Attr.UID)
		u.entries = append(u.entries, &entry{File: &j.Files[i], user: u, missing: j.Files[i].missing()})
	}
	for _, n := range j.Names {
		of(n.UID).names = append(of(n.UID).names, n)
	}
	for _, uid := range slices.Sorted(maps.Keys(byUID)) {
		if err := byUID[uid].create(); err != nil {
			errs = append(errs, err)
			continue
		}
		users = append(users, byUID[uid])
	}
	return users, errs
}

// missing returns the ranges that only the cluster has.
func (f *File) missing() (ranges []fs.Range) {
	at, end := uint64(0), min(f.Committed, f.Attr.Size)
	if f.HasGaps {
		end = f.Attr.Size
	}
	for i := range f.Data {
		if to := min(f.Data[i].Off, end); at < to {
			ranges = append(ranges, fs.Range{From: at, To: to})
		}
		at = f.Data[i].End()
	}
	if at < end {
		ranges = append(ranges, fs.Range{From: at, To: end})
	}
	return ranges
}

// complete fetches the missing ranges of files. It uses at most half of the disk's free space.
func complete(ctx context.Context, root *os.Root, partial []*entry) {
	slices.SortStableFunc(partial, func(a, b *entry) int { return cmp.Compare(a.missingBytes(), b.missingBytes()) })
	left := min(fetchBytesMax, freeBytes(root)/2)
	for _, e := range partial {
		if e.HasGaps {
			e.whyIncomplete = errors.New("earlier writes to it were lost; check its content")
			continue
		}
		bytes := e.missingBytes()
		if bytes > left {
			e.whyIncomplete = fmt.Errorf("the other %d bytes are too many to copy", bytes)
			continue
		}
		left -= bytes
		if e.whyIncomplete = e.fetch(ctx); e.whyIncomplete == nil {
			e.missing = nil
		} else if ctx.Err() != nil {
			e.whyIncomplete = context.Cause(ctx)
		}
	}
}
