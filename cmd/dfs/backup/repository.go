package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"dfs/cmd/internal/manage"
	"dfs/fs"
)

// Names in a repository; see DESIGN.md.
const (
	clusterFile = "cluster"
	checksFile  = "checks"
	dumpsDir    = "metadata"
	blobsDir    = "blobs"

	// nameFormat makes the name of a backup from the time of its dump, in UTC. Names sort like times.
	nameFormat = "2006-01-02T15-04-05.000Z"

	incompleteSuffix = ".incomplete" // of the file beside the dump of an incomplete backup
	oldUnfinished    = "unfinished"  // in dumpsDir; earlier versions wrote their dumps to this file
)

// Repository has the backups of one cluster. Calls that write lock it against other processes.
type Repository struct {
	objects
	temp string // directory for temporary files while a backup is made; empty: the system's
}

// Open returns the repository at a place: the path of a directory, or s3://BUCKET/PREFIX. It need
// not exist yet. ErrInvalid: the place is Misspelled.
func Open(ctx context.Context, place string) (*Repository, error) {
	if strings.HasPrefix(place, s3Scheme) {
		b, err := openBucket(ctx, place)
		if err != nil {
			return nil, err
		}
		return &Repository{objects: b}, nil
	}
	path, err := filepath.Abs(place)
	if err != nil {
		return nil, err
	}
	r := &Repository{objects: dir(path), temp: path}
	if err := r.checkSpelling(ctx, place); err != nil {
		return nil, err
	}
	return r, nil
}

// hold locks the repository for a call. The caller defers unlock with its error, which unlock replaces by
// the reason if the user has interrupted the call or the lock was lost.
func (r *Repository) hold(ctx context.Context) (locked context.Context, unlock func(*error), err error) {
	if err := r.requireKey(ctx); err != nil {
		return nil, nil, err
	}
	locked, release, err := r.lock(ctx)
	if err != nil {
		return nil, nil, err
	}
	return locked, func(err *error) {
		if *err != nil && locked.Err() != nil {
			*err = context.Cause(locked)
		}
		*err = errors.Join(*err, release())
	}, nil
}

// Backup is a finished backup.
type Backup struct {
	Name       string
	Incomplete bool // it lacks data that could not be read from the cluster
	// Made is the backup's time, in the form of a name, if Name is not: names always grow, also after
	// one with a date in the future.
	Made string
}

// Time returns the time in the name. The backup's dump began then, unless Made is set.
func (b *Backup) Time() time.Time {
	t, _ := time.Parse(nameFormat, b.Name) // Backups has checked the name
	return t
}

// Backups returns the finished backups, the oldest first. It needs no lock.
func (r *Repository) Backups(ctx context.Context) ([]Backup, error) {
	var all []Backup
	for o, err := range r.list(ctx, dumpsDir) {
		if err != nil {
			return nil, err
		}
		name := strings.TrimPrefix(o.name, dumpsDir+"/")
		if isName(name) {
			all = append(all, Backup{Name: name})
		} else if last := len(all) - 1; last >= 0 && name == all[last].Name+incompleteSuffix {
			all[last].Incomplete = true
		} else if of, made, _ := strings.Cut(name, madeInfix); last >= 0 && of == all[last].Name && isName(made) {
			all[last].Made = made
		}
	}
	return all, nil
}

// choose returns the backup with a name, or all for "". ErrNotExist: there is none.
func (r *Repository) choose(ctx context.Context, name string) ([]Backup, error) {
	all, err := r.Backups(ctx)
	switch {
	case err != nil:
		return nil, err
	case len(all) == 0:
		return nil, manage.Refuse(fs.ErrNotExist, "%s has no finished backup", r)
	case name == "":
		return all, nil
	}
	var names []string
	for _, b := range all {
		if b.Name == name {
			return []Backup{b}, nil
		}
		names = append(names, b.Name)
	}
	return nil, manage.Refuse(fs.ErrNotExist, "%s has no backup %q, but %v", r, name, names)
}

func isName(text string) bool {
	_, err := time.Parse(nameFormat, text)
	return err == nil
}

// begin makes an empty place a repository.
func (r *Repository) begin(ctx context.Context, cluster string) error {
	if err := r.requireUnused(ctx); err != nil {
		return err
	}
	if err := putText(ctx, r, clusterFile, cluster+clusterSuffix); err != nil {
		return err
	}
	return r.sync()
}

// requireUnused returns ErrExist if the place contains anything but locks and the first files of
// a repository that is being created.
func (r *Repository) requireUnused(ctx context.Context) error {
	for o, err := range r.list(ctx, "") {
		name, unfinished := strings.CutSuffix(o.name, tempSuffix)
		switch {
		case err != nil:
			return err
		case path.Dir(name) == locksDir, path.Dir(name) == pinsDir, name == clusterFile && unfinished:
		case slices.Contains([]string{".DS_Store", "Thumbs.db", "desktop.ini"}, name): // a file manager has shown it
		case keyNames.MatchString(originalOf(name)) && (unfinished || r.encryption() != nil):
		default:
			return fmt.Errorf("%s contains %q, but no record of a cluster; name a new or an empty place: %w",
				r, o.name, fs.ErrExist)
		}
	}
	return nil
}

// read returns the content of an object that is no dump.
func (r *Repository) read(ctx context.Context, name string) ([]byte, error) {
	var data bytes.Buffer
	err := r.readInto(ctx, name, &data)
	return data.Bytes(), err
}

func (r *Repository) readInto(ctx context.Context, name string, data *bytes.Buffer) error {
	f, err := r.get(ctx, name)
	if err != nil {
		return err
	}
	defer f.Close() // errors do not matter after reading
	if _, err := data.ReadFrom(io.LimitReader(f, fs.BlobMax+1)); err != nil {
		return fmt.Errorf("read %s from %s: %w", name, r, err)
	}
	return nil
}

// blobName returns the name of a blob's object.
func (r *Repository) blobName(info *fs.BlobInfo) string {
	if e := r.encryption(); e != nil {
		return blobName(&fs.BlobInfo{ID: info.ID, Sum: e.hideSum(info)})
	}
	return blobName(info)
}

// blobName returns that name without encryption. All names have the same length, so they sort like
// the ids. The checksum is in the name because a cluster that earlier versions of dfs have recovered after
// the loss of its newest metadata may have used ids again.
func blobName(info *fs.BlobInfo) string {
	const perDir = 12 // bits of the counter
	return fmt.Sprintf("%s/%016x/%013x/%016x-%08x",
		blobsDir, uint64(info.ID.Session), info.ID.Counter>>perDir, info.ID.Counter, info.Sum)
}

// listBlobs leaves out the objects that somebody else has put among the blobs.
func (r *Repository) listBlobs(ctx context.Context) iter.Seq2[object, error] {
	return func(yield func(object, error) bool) {
		for o, err := range r.list(ctx, blobsDir) {
			if (err != nil || blobNames.MatchString(o.name)) && !yield(o, err) {
				return
			}
		}
	}
}

// blobNames matches what blobName returns, and the names of blobs that are being written.
var blobNames = regexp.MustCompile(`^` + blobsDir + `/[0-9a-f]{16}/[0-9a-f]{13}/[0-9a-f]{16}-[0-9a-f]{8}(` +
	regexp.QuoteMeta(tempSuffix) + `)?$`)
