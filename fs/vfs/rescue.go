package vfs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sort"
	"sync"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/fs/vfs/blobreader"
	"dfs/fs/vfs/client"
	"dfs/fs/vfs/internal/baseline"
	"dfs/fs/vfs/internal/rescuedir"
	"dfs/fs/vfs/internal/savedwork"
	"dfs/fs/vfs/savedlog"
	"dfs/fs/vfs/writeback"
)

const (
	// rescuesRunningMax bounds the rescues that have their data in memory at the same time.
	rescuesRunningMax = 4
	// rescuesKept is how many rescues Rescues returns. The log has all.
	rescuesKept = 5
	// rescueFetchMax bounds the time in which a rescue gets the unchanged parts of its files from
	// the cluster. rescueCloseMax does so once the mount is being closed.
	rescueFetchMax = 2 * time.Minute
	rescueCloseMax = 10 * time.Second
	// refusalPoll is how often the rescuer checks whether the cluster refuses the mount's certificate.
	refusalPoll = time.Second
)

var (
	errRefused   = errors.New("the cluster refuses the certificate of this machine")
	errFetchTime = errors.New("the cluster has not sent the rest in time")
)

// Rescue is one occasion on which the mount has saved unsynced files on a local disk. It has no names
// of files, so every user may see it.
type Rescue struct {
	Dir        string // has a directory for each user; empty if none could be made
	Done       bool   // otherwise the files are still being saved, and the rest is not known yet
	Complete   int    // files that are as programs would have read them
	Incomplete int    // files of which only the changed parts are saved
	Failed     int    // files that are not saved
	HasLog     bool   // a mount delivers the work by itself
}

// String is for people.
func (r Rescue) String() string {
	switch {
	case !r.Done:
		return "unsynced files are being saved on the local disk"
	case r.Dir != "" && r.Complete+r.Incomplete+r.Failed == 0:
		return "unsynced changes of names and attributes are saved in " + r.Dir + r.prospect()
	case r.Dir == "":
		return fmt.Sprintf("%d unsynced files could not be saved on the local disk; the log of the mount says why", r.Failed)
	}
	text := fmt.Sprintf("%d unsynced files are saved in %s", r.Complete+r.Incomplete, r.Dir)
	if r.Incomplete > 0 {
		text += fmt.Sprintf(", %d of them only in part", r.Incomplete)
	}
	if r.Failed > 0 {
		text += fmt.Sprintf("; %d could not be saved", r.Failed)
	}
	return text + "; see UID/" + rescuedir.Notes + " there" + r.prospect()
}

func (r Rescue) prospect() string {
	if r.HasLog {
		return ". This mount or the next one delivers the changes"
	}
	return ""
}

// Rescues returns the last rescues, the oldest first. After Close all are done.
func (f *FS) Rescues() []Rescue {
	r := f.rescuer
	r.mu.Lock()
	defer r.mu.Unlock()
	list := make([]Rescue, len(r.last))
	for i, rescue := range r.last {
		list[i] = *rescue
	}
	return list
}

// AppliedName is the file with which "dfs rescue apply" marks the directory of a user.
const AppliedName = rescuedir.AppliedName

type (
	// SavedFiles lists what one rescue has saved for one user.
	SavedFiles = rescuedir.Index
	// SavedFile is one of SavedFiles.
	SavedFile = rescuedir.Saved
	// SavedDirectory is the state of a directory on which SavedFiles build.
	SavedDirectory = baseline.Directory
	// SavedPermissions are those of a SavedDirectory, or of a directory above it.
	SavedPermissions = baseline.Permissions
	// Identity is one version of an inode.
	Identity = rescuedir.Identity
)

// ReadSavedFiles reads the list in the directory of a user, below Rescue.Dir. Version 0.1.0 wrote
// none.
func ReadSavedFiles(dir string) (SavedFiles, error) { return rescuedir.ReadIndex(dir) }

// CheckRescueDir returns an error if dir cannot be one of Config.RescueDirs, because it is in the
// mount at mountPoint or in another dfs mount.
func CheckRescueDir(dir, mountPoint string) error {
	_, err := rescuedir.ResolveLocal(dir, mountPoint)
	return err
}

// SetPaths sets the function that names rescued files: it returns the path by which programs have
// reached an inode. pathOf must neither block nor call f.
func (f *FS) SetPaths(pathOf func(fs.Ino) string) {
	f.rescuer.mu.Lock()
	defer f.rescuer.mu.Unlock()
	f.rescuer.pathOf = pathOf
}

// rescuer saves unsynced files in Config.RescueDirs; see DESIGN.md, "Rescue". It has goroutines of
// its own, because it outlives the tasks of the mount.
type rescuer struct {
	*engine
	fetching     context.Context
	stopFetching context.CancelCauseFunc
	running      sync.WaitGroup
	slots        chan struct{} // a token for each running rescue
	logs         *savedwork.Keeper

	mu     sync.Mutex
	pathOf func(fs.Ino) string
	last   []*Rescue
	closed bool
}

func newRescuer(e *engine, meta fs.Meta, blobs Blobs) *rescuer {
	r := &rescuer{engine: e, slots: make(chan struct{}, rescuesRunningMax),
		pathOf: func(ino fs.Ino) string { return fmt.Sprintf("(inode %d)", ino) }}
	r.fetching, r.stopFetching = context.WithCancelCause(context.Background())
	r.logs = savedwork.New(savedwork.Config{Mount: e.client, Dirs: e.cfg.RescueDirs, Path: e.cfg.Mount.Path, Logger: e.cfg.Logger,
		Deliver: func(ctx context.Context, log *savedlog.Log) error { return e.deliverLog(ctx, meta, blobs, log) }})
	return r
}

// connect sets the hooks of a Writer, unless rescues are switched off. The user then accepts the loss.
func (r *rescuer) connect(cfg writeback.Config) writeback.Config {
	if len(r.cfg.RescueDirs) > 0 {
		cfg.Rescue, cfg.CanRescue, cfg.Keep, cfg.Removed = r.start, r.hasRoom, r.keep, r.logs.NoteRemoved
	}
	return cfg
}

// hasRoom implements writeback.Config.CanRescue.
func (r *rescuer) hasRoom(bytes int64) bool {
	return len(r.slots) < rescuesRunningMax && rescuedir.HasRoom(r.cfg.RescueDirs, r.cfg.Mount.Path, bytes)
}

// watchRefusal saves the unsynced files once when the cluster refuses the mount's certificate, until
// ctx ends. If that is revoked, the mount may never learn that its session has ended. It waits until
// the leases have expired, because programs can write until then.
func (r *rescuer) watchRefusal(ctx context.Context) {
	if len(r.cfg.RescueDirs) == 0 {
		return
	}
	saved := false
	retry.Every(ctx, refusalPoll, func() {
		refused := r.client.Refused() && !r.cache.Valid()
		if refused && !saved {
			r.writer.Rescue(errRefused)
		}
		saved = refused || saved && !r.cache.Valid()
	})
}

// start finds the paths of the files before programs can change them, and saves the files in the
// background.
func (r *rescuer) start(unsynced []writeback.Unsynced, cause error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed { // Close has saved these files
		return
	}
	job := &rescuedir.Job{Dirs: r.cfg.RescueDirs, Mount: r.cfg.Mount.Path, Cause: cause, Time: r.cfg.Now(),
		Root: Identity{Cluster: r.client.Cluster(), Ino: r.client.Root()}}
	for i := range unsynced {
		r.addTo(job, &unsynced[i])
	}
	record := &Rescue{}
	r.last = append(slices.Clone(r.last[max(0, len(r.last)+1-rescuesKept):]), record)
	var logged *savedwork.Job
	if r.needsLog(cause) {
		logged = r.logs.Begin(job)
	}
	select {
	case r.slots <- struct{}{}:
		r.running.Go(func() {
			defer func() { <-r.slots }()
			r.save(job, logged, record)
		})
	default:
		*record = Rescue{Done: true, Failed: len(job.Files)}
		r.cfg.Logger.Error("unsynced files are not copied, because the disk has not taken the earlier ones yet",
			"files", len(job.Files))
		if logged != nil {
			r.running.Go(func() { _ = r.logs.Saved(logged) }) // Keep reports an error
		}
	}
}

func (r *rescuer) addTo(job *rescuedir.Job, u *writeback.Unsynced) {
	path := r.pathOf(u.Attr.Ino)
	if u.OnlyName {
		job.Names = append(job.Names, rescuedir.Name{Path: path, UID: u.Attr.UID, Target: u.Target, OldName: u.OldName})
		return
	}
	job.Files = append(job.Files, rescuedir.File{Path: path, Attr: u.Attr, Data: u.Data, Committed: u.Committed,
		IsNew: u.IsNew, HasGaps: u.HasGaps, ACL: u.ACL, KnowsACL: u.KnowsACL, OwnCtimes: u.OwnCtimes, Dir: u.Dir,
		Fetch: func(ctx context.Context, missing []fs.Range, write rescuedir.WriteAt) error {
			return r.fetch(ctx, u, missing, write)
		}})
}

// save writes the copies of a job. logged is nil if that has no log.
func (r *rescuer) save(job *rescuedir.Job, logged *savedwork.Job, record *Rescue) {
	ctx, cancel := context.WithCancelCause(r.fetching)
	defer cancel(nil)
	defer time.AfterFunc(rescueFetchMax, func() { cancel(errFetchTime) }).Stop()
	r.running.Go(func() {
		retry.Every(ctx, refusalPoll, func() {
			if r.client.Refused() { // there will be no next session to wait for
				cancel(errRefused)
			}
		})
	})
	if logged != nil {
		_ = logged.Prepare() // Saved returns the error, too
	}
	saved, err := job.Save(ctx)
	result := Rescue{Dir: saved.Dir, Done: true, Complete: saved.Complete, Incomplete: saved.Incomplete,
		Failed: len(job.Files) - saved.Complete - saved.Incomplete}
	if logged != nil {
		logErr := r.logs.Saved(logged)
		result.HasLog, err = logErr == nil, errors.Join(err, logErr)
	}
	if err != nil {
		r.cfg.Logger.Error("cannot save all unsynced files on the local disk", "files", result.Failed, "err", err)
	}
	if saved.Dir != "" {
		r.cfg.Logger.Warn("unsynced files are saved on the local disk", "dir", saved.Dir,
			"complete", saved.Complete, "incomplete", saved.Incomplete)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	*record = result
	r.record()
}

// fetch gets ranges of a file's committed content, as it was when the mount changed the file. Blobs
// never change, so the extents that the mount knew are right as long as their blobs exist. The
// leader's extents are right only if nobody else has changed the file.
func (r *rescuer) fetch(ctx context.Context, u *writeback.Unsynced, missing []fs.Range, write rescuedir.WriteAt) error {
	var known error
	if u.Layouts != nil {
		if known = r.fetchBy(ctx, u.Layouts, missing, write); known == nil {
			return nil
		}
	}
	for from := missing[0].From; ; {
		l, err := client.Read(ctx, r.client, func(ctx context.Context, m fs.Meta) (*fs.Layout, error) {
			return m.Layout(ctx, u.Attr.Ino, from, u.Committed-from)
		})
		switch {
		case err != nil:
			return errors.Join(known, err)
		case l.Attr.Version != u.Attr.Version && !slices.Contains(u.OwnCtimes, l.Attr.Ctime):
			return errors.New("the file has changed in the cluster since")
		}
		if err := r.fetchBy(ctx, []*fs.Layout{l}, missing, write); err != nil || l.More <= from {
			return err
		}
		from = l.More
	}
}

// fetchBy copies what the extents of some layouts map within sorted ranges.
func (r *rescuer) fetchBy(ctx context.Context, layouts []*fs.Layout, ranges []fs.Range, write rescuedir.WriteAt) error {
	for _, l := range layouts {
		for _, piece := range blobreader.Pieces(l, fs.Range{From: ranges[0].From, To: ranges[len(ranges)-1].To}) {
			wanted := overlapping(ranges, fs.Range{From: piece.Off, To: piece.End()})
			if len(wanted) == 0 {
				continue
			}
			data, err := r.fetchPiece(ctx, &piece)
			for i := 0; err == nil && i < len(wanted); i++ {
				from, to := max(wanted[i].From, piece.Off), min(wanted[i].To, piece.End())
				err = write(data[from-piece.Off:to-piece.Off], from)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *rescuer) fetchPiece(ctx context.Context, piece *blobreader.Piece) ([]byte, error) {
	if !piece.Inline() && !r.tasks.Stopped() { // storage nodes may ask for a session
		if _, err := r.client.AwaitSession(ctx); err != nil {
			return nil, err
		}
	}
	return r.reader.Fetch(ctx, piece)
}

// readLayouts implements writeback.Config.ReadLayouts.
func (e *engine) readLayouts(ctx context.Context, layouts []*fs.Layout, write func([]byte, uint64) error) error {
	for _, l := range layouts {
		for _, piece := range blobreader.Pieces(l, fs.Range{To: l.Attr.Size}) {
			step, cancel := context.WithTimeout(ctx, e.cfg.softTimeout)
			data, err := e.reader.Fetch(step, &piece)
			cancel()
			if err == nil {
				err = write(data, piece.Off)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// overlapping returns those of some sorted ranges that overlap r.
func overlapping(ranges []fs.Range, r fs.Range) []fs.Range {
	first := sort.Search(len(ranges), func(i int) bool { return ranges[i].To > r.From })
	end := sort.Search(len(ranges), func(i int) bool { return ranges[i].From >= r.To })
	return ranges[first:end]
}

// close waits until all rescues are done. ended is for savedwork.Keeper.Close.
func (r *rescuer) close(ended ...fs.Session) {
	r.mu.Lock()
	r.closed = true
	r.mu.Unlock()
	limit := time.AfterFunc(rescueCloseMax, func() { r.stopFetching(errFetchTime) })
	r.running.Wait()
	limit.Stop()
	r.stopFetching(nil)
	r.logs.Close(ended...)
}
