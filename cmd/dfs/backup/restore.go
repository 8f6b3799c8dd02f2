package backup

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path"
	"slices"

	"dfs/fs"
	"dfs/fs/treecopy"
	"dfs/fs/vfs"
	"dfs/raftmeta/state"
)

// RestoreConfig is what Restore needs in addition to the backup.
type RestoreConfig struct {
	Name string  // of the backup; empty: the newest complete one
	To   *vfs.FS // a mount of the whole filesystem
	// Path is the file or directory to restore, from the root; empty: everything. As is its new
	// path, which must not exist; empty: Path. If both are the root, the filesystem must be empty.
	Path, As string
	Quotas   fs.Quotas // sets the quotas; nil: they are not restored
	// Revoke gets the names whose certificates were revoked, before the first file is restored. It is
	// not called if only a part is restored, and may be nil.
	Revoke func(context.Context, []fs.RevokedCertificate) error
	Temp   string      // directory for a copy of the metadata; empty: the system's
	Report func(error) // gets the error of each file that cannot be restored; called often if there are many
	Logger *slog.Logger
	// Progress is called often with the number of restored inodes, and of those in the backup; the
	// second is 0 if only a part is restored.
	Progress func(done, all uint64)
}

// Restored says what Restore has done.
type Restored struct {
	Name    string
	Inodes  uint64
	Damaged uint64 // files that could not be restored completely; see RestoreConfig.Report
	// Newer names the newest backup if it was passed over because it is incomplete.
	Newer string
}

// Restore copies all files of a backup into a cluster: with data, holes, owners, modes, times,
// extended attributes, flags, ACLs and hard links, and then the quotas. Files whose data is missing
// or damaged in the backup are reported and left incomplete. ErrNotEmpty: the filesystem has files.
//
// With cfg.Path it copies one file or tree, and the directories above it that are missing.
// ErrExist: the new path is in use. ErrNotExist: the backup does not have the path.
func (r *Repository) Restore(ctx context.Context, cfg RestoreConfig) (done *Restored, err error) {
	ctx, unlock, err := r.hold(ctx, false)
	if err != nil {
		return nil, err
	}
	defer unlock(&err)
	work := &restoration{RestoreConfig: cfg, blobs: blobReader{r: r}}
	if work.done.Name, work.done.Newer, err = r.find(ctx, cfg.Name, cfg.Logger); err != nil {
		return nil, err
	}
	if work.part, err = findPart(ctx, &cfg); err == nil && work.part == nil {
		err = requireEmpty(ctx, cfg.To)
	}
	if err != nil {
		return nil, err
	}
	err = r.withMetadata(ctx, work.done.Name, cfg.Temp, cfg.Logger, func(from state.View) error {
		work.from = from
		return work.run(ctx)
	})
	if err != nil {
		return nil, err
	}
	return &work.done, nil
}

func requireEmpty(ctx context.Context, f *vfs.FS) error {
	l, err := f.List(ctx, f.Root(), 0, 1)
	if err == nil && len(l.Entries) > 0 {
		err = fmt.Errorf("the filesystem contains %q: restore into a new cluster, remove all files first, "+
			"or restore a part with --path: %w", l.Entries[0].Name, fs.ErrNotEmpty)
	}
	return err
}

// find returns the name of a backup that exists. If none is wanted, it chooses the newest complete
// one, or the newest if all are incomplete. newer is that of Restored.
func (r *Repository) find(ctx context.Context, wanted string, log *slog.Logger) (name, newer string, err error) {
	all, err := r.choose(ctx, wanted)
	if err != nil || wanted != "" {
		return wanted, "", err
	}
	newest := all[len(all)-1].Name
	complete := slices.DeleteFunc(all, func(b Backup) bool { return b.Incomplete })
	if len(complete) == 0 {
		log.Warn("All backups are incomplete; restoring the newest. Files will be damaged", "backup", newest)
		return newest, "", nil
	}
	if name = complete[len(complete)-1].Name; name == newest {
		return name, "", nil
	}
	log.Warn("The newest backup is incomplete; restoring the newest complete one. For the other, use --backup",
		"newest", newest, "restoring", name)
	return name, newest, nil
}

// restoration is one call of Restore. It implements treecopy.Source.
type restoration struct {
	RestoreConfig
	from   state.View
	blobs  blobReader
	done   Restored
	flags  []flagged
	inodes uint64 // to be restored; 0: unknown

	part  *part                // nil: everything is restored
	only  map[fs.Ino]fs.Dirent // the one entry to restore of each directory above the part
	above string               // the path of the directory that the part is restored into
}

// flagged is a restored file or directory that gets flags of chattr(1) when everything is restored:
// an immutable one accepts neither further names nor entries.
type flagged struct {
	ino   fs.Ino
	flags fs.InodeFlags
}

func (r *restoration) run(ctx context.Context) (err error) {
	if r.To.Squash().On() {
		return fmt.Errorf("restoring the owners of files needs a certificate for mounts without --root-squash or --user: %w",
			fs.ErrPermission)
	}
	if err := r.checkRoot(); err != nil {
		return err
	}
	if r.part != nil {
		err = r.copyPart(ctx, r.part)
	} else {
		err = r.copyAll(ctx)
	}
	if err != nil {
		return err
	}
	for _, x := range r.flags {
		if err := r.To.SetFlags(ctx, x.ino, x.flags); err != nil {
			if !errors.Is(err, fs.ErrNotSupported) {
				return fmt.Errorf("set the flags of a restored file: %w", err)
			}
			r.Report(err) // nodes of an older version know no flags
			r.done.Damaged++
		}
	}
	if err := r.To.Sync(ctx); err != nil {
		return fmt.Errorf("flush the restored files: %w", err)
	}
	if r.Quotas == nil {
		return nil
	}
	return r.setQuotas(ctx)
}

// checkRoot refuses a mount of a subtree if the restore needs paths from the root of the
// filesystem. The files would go to one place, and their quotas and policies to another.
func (r *restoration) checkRoot() error {
	if r.To.Root() == fs.RootIno {
		return nil
	}
	quotas, err := r.from.Quotas(fs.QuotaID{}, 1, true)
	if err != nil || r.part == nil && (r.Quotas == nil || len(quotas) == 0) {
		return err
	}
	return fmt.Errorf("--path, quotas and policies need a certificate for mounts that is not restricted to a directory: "+
		"%w", fs.ErrAccess)
}

func (r *restoration) copyAll(ctx context.Context) error {
	revoked, err := r.from.RevokedCertificates()
	if err == nil && len(revoked) > 0 && r.Revoke != nil {
		err = r.Revoke(ctx, revoked)
	}
	if err != nil {
		return fmt.Errorf("revoke the certificates that the backup lists as revoked: %w", err)
	}
	stats, err := r.from.Stats()
	if err != nil {
		return err
	}
	root, err := r.from.Getattr(fs.RootIno)
	if err != nil {
		return err
	}
	r.inodes = stats.Inodes - stats.Orphans
	if err := r.copier().Dir(ctx, &root, r.To.Root()); err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	return nil
}

func (r *restoration) copier() *treecopy.Copier {
	return &treecopy.Copier{From: r, To: r.To, Copied: func(from, to fs.Ino) error {
		flags, err := r.flagsOf(from)
		if flags != 0 {
			r.flags = append(r.flags, flagged{to, flags})
		}
		r.done.Inodes++
		r.Progress(r.done.Inodes, r.inodes)
		return err
	}}
}

func (r *restoration) List(_ context.Context, dir fs.Ino, after fs.Cookie, limit int) (fs.Listing, error) {
	if e, ok := r.only[dir]; ok {
		return fs.Listing{Entries: []fs.Dirent{e}}, nil
	}
	return r.from.Readdir(dir, after, limit)
}

func (r *restoration) Readlink(_ context.Context, ino fs.Ino) (string, error) {
	return r.from.Readlink(ino)
}

func (r *restoration) Listxattr(_ context.Context, ino fs.Ino) ([]string, error) {
	return r.from.Listxattr(ino)
}

func (r *restoration) Getxattr(_ context.Context, ino fs.Ino, name string) ([]byte, error) {
	return r.from.Getxattr(ino, name)
}

// CopyData writes the extents of a file. What is between them stays a hole.
func (r *restoration) CopyData(ctx context.Context, a *fs.Attr, h *vfs.Handle, name string) error {
	end, damaged := uint64(0), false
	for off := uint64(0); off < a.Size; {
		l, err := r.from.Layout(a.Ino, off, a.Size-off)
		if err != nil {
			return err
		}
		for i := range l.Extents {
			x := &l.Extents[i]
			data, err := r.blobs.read(ctx, x, l.Blobs)
			if err != nil && !isDamage(err) && r.part != nil {
				return err // the backup may be intact, and a part is easy to restore again
			}
			if err != nil {
				if !damaged {
					r.Report(fmt.Errorf("%s, from offset %d: %w", path.Join(r.above, name), x.Off, err))
				}
				damaged = true
				continue
			}
			if err := writeAll(ctx, h, data, x.Off); err != nil {
				return err
			}
			end = x.End()
		}
		if off = l.More; off == 0 {
			break
		}
	}
	if damaged {
		r.done.Damaged++
	}
	if end == a.Size {
		return nil
	}
	_, err := r.To.Setattr(ctx, h.Ino(), fs.Setattr{Set: fs.SetSize, Size: a.Size})
	return err
}

// writeAll writes all of data: like write(2), Handle.Write may write a part only.
func writeAll(ctx context.Context, h *vfs.Handle, data []byte, off uint64) error {
	for len(data) > 0 {
		n, err := h.Write(ctx, data, off)
		if err != nil {
			return err
		}
		data, off = data[n:], off+uint64(n)
	}
	return nil
}

// flagsOf returns the flags that an inode has in the backup.
func (r *restoration) flagsOf(ino fs.Ino) (fs.InodeFlags, error) {
	value, err := r.from.Getxattr(ino, fs.XattrInodeFlags)
	if errors.Is(err, fs.ErrNoXattr) {
		return 0, nil
	}
	flags, _ := fs.DecodeInodeFlags(value) // the state machine has checked them
	return flags, err
}

// setQuotas restores the limits, and the storage policies of directories. The new cluster counts the
// files by itself.
func (r *restoration) setQuotas(ctx context.Context) error {
	for after := (fs.QuotaID{}); ; {
		page, err := r.from.Quotas(after, fs.QuotasMax, true)
		if err != nil {
			return err
		}
		for i := range page {
			q := &page[i]
			after = q.ID
			if q.State == fs.QuotaLeaving || q.ID.IsTree() && q.Path == "" {
				continue // it was removed, or its directory was
			}
			if r.part != nil {
				if q.Path = r.part.restoredAs(q.Path); !q.ID.IsTree() || q.Path == "" {
					continue
				}
			}
			if !q.Policy.IsZero() {
				if err := r.Quotas.SetPolicy(ctx, q.Path, q.Policy); err != nil {
					return fmt.Errorf("set the policy of %s: %w", q.Path, err)
				}
			}
			if q.Limits == (fs.Limits{}) && (!q.ID.IsTree() || !q.Policy.IsZero()) {
				continue
			}
			of := q.ID.Of(q.Path)
			if err := r.Quotas.SetQuota(ctx, of, fs.LimitChange{SetBytes: true, SetInodes: true, Limits: q.Limits}); err != nil {
				return fmt.Errorf("set the quota of %s: %w", of, err)
			}
		}
		if len(page) < fs.QuotasMax {
			return nil
		}
	}
}
