package fusefs

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"dfs/fs"
	"dfs/fs/durable"
	"dfs/fs/fusefs/dispatch"
	"dfs/fs/fusefs/internal/inotify"
	"dfs/fs/fusefs/internal/mountpoint"
	"dfs/fs/fusefs/internal/protocol"
	"dfs/fs/internal/ledger"
	"dfs/fs/vfs"
)

// Predecessor is a process that serves a mount, or has served it. fs/internal/ledger/DESIGN.md says how
// another process takes over.
type Predecessor struct {
	device   int
	ledger   *ledger.Ledger
	mount    *ledger.Mount
	sessions *ledger.Sessions
	nodes    *[]fs.NodeInfo
	state    *vfs.Predecessor // nil until State
}

// Inherit takes the result of Server.Descriptors in another process, and closes these files. It changes
// nothing, so the predecessor may still serve. ErrNotSupported: its format is unknown.
func Inherit(files []*os.File) (p *Predecessor, err error) {
	var fds []int
	for _, f := range files {
		fd, dupErr := durable.Dup(f)
		fds, err = append(fds, fd), errors.Join(err, dupErr, f.Close())
	}
	if err == nil && len(fds) < 2 {
		err = fmt.Errorf("%d descriptors are not those of a mount: %w", len(fds), fs.ErrInvalid)
	}
	if err != nil {
		return nil, err
	}
	p = &Predecessor{device: fds[0]}
	if p.ledger, err = ledger.Open(fds[1]); err == nil {
		err = p.readNotes()
	}
	if err != nil {
		return nil, errors.Join(err, unix.Close(p.device))
	}
	return p, nil
}

func (p *Predecessor) readNotes() error {
	var errs [3]error
	p.mount, errs[0] = p.ledger.Mount.Get()
	p.sessions, errs[1] = p.ledger.Sessions.Get()
	p.nodes, errs[2] = p.ledger.Nodes.Get()
	err := errors.Join(errs[:]...)
	if err == nil && (p.mount == nil || p.sessions == nil) {
		err = fmt.Errorf("the state of the mount is incomplete: %w", fs.ErrInvalid)
	}
	return err
}

// Session returns the predecessor's latest session at the time of Inherit.
func (p *Predecessor) Session() fs.Session { return p.sessions.Latest }

// Scope returns the subtree and the mode that the predecessor has asked for.
func (p *Predecessor) Scope() fs.Scope { return p.sessions.Asked }

// Nodes returns the nodes of the cluster as the predecessor knows them.
func (p *Predecessor) Nodes() []fs.NodeInfo { return *cmp.Or(p.nodes, new([]fs.NodeInfo)) }

// fixedOptions returns the options that the kernel has got, and that cannot change.
func (c *Config) fixedOptions() map[string]string {
	return map[string]string{
		"allow_other": strconv.FormatBool(c.AllowOther), "default_permissions": strconv.FormatBool(!c.NoPermissionChecks),
		"suid": strconv.FormatBool(c.Suid), "dev": strconv.FormatBool(c.Dev), "noexec": strconv.FormatBool(c.NoExec),
		"max_read": strconv.Itoa(cmp.Or(c.MaxWrite, defaultMaxWrite)),
	}
}

// Accepts returns an error if cfg differs from the mount in an option that only a new mount can change.
func (p *Predecessor) Accepts(cfg Config) error { return p.accepts(cfg.fixedOptions()) }

func (p *Predecessor) accepts(want map[string]string) error {
	for _, name := range slices.Sorted(maps.Keys(p.mount.Options)) {
		if has := p.mount.Options[name]; want[name] != has {
			return fmt.Errorf("the option %s of a mount cannot change from %s to %s; unmount, and mount again: %w",
				name, has, want[name], fs.ErrInvalid)
		}
	}
	return nil
}

// State returns the argument for vfs.Continue. The predecessor must have left or died.
func (p *Predecessor) State() (state *vfs.Predecessor, err error) {
	if p.state == nil {
		p.state, err = vfs.LoadPredecessor(p.ledger)
	}
	return p.state, err
}

// takeOver continues the connection of another process. After an error it has changed nothing.
func (s *Server) takeOver(p *Predecessor) error {
	if p.state == nil || s.cfg.FS.Ledger() != p.ledger {
		return fmt.Errorf("the file system does not continue that of the predecessor: %w", fs.ErrInvalid)
	}
	root, rootErr := p.ledger.Root.Get()
	losses, lossesErr := p.ledger.Losses.Get()
	if err := cmp.Or(p.accepts(s.asked), rootErr, lossesErr); err != nil {
		return err
	}
	s.point = mountpoint.Adopt(p.mount.Dir, p.mount.Device, p.mount.Block)
	places := p.ledger.Places.Inherited()
	past := slices.DeleteFunc(slices.Clone(places), func(at *ledger.Place) bool { return !protocol.IsPast(at.Node) })
	err := s.assemble(p.device, past, func(raw fuse.RawFileSystem) (*dispatch.Server, error) {
		return dispatch.Continue(p.ledger, p.device, raw, s.options(), p.mount.Init)
	})
	if err != nil {
		return err
	}
	s.handler.checked.Inherit()
	if root != nil {
		if s.handler.root.last.Store(&root.Attr); len(root.ACL) > 0 {
			s.handler.root.acl.Store(&root.ACL)
		}
	}
	s.handler.inheritRecords(p.state, places, losses)
	s.fuse.Barred = inotify.EarlierHelpers(p.ledger.Helpers)
	s.resume(p.state)
	return nil
}

// inheritNames drops the names that the kernel has got from earlier processes, if any.
func (f *handler) inheritNames() {
	l := f.FS.Ledger()
	if f.Can.Epoch && l.DentriesFor.Load() != l.Process.Load() {
		if err := f.Device.IncEpoch(); err != nil {
			f.Logger.Error("cannot invalidate names in the kernel", "err", err)
		}
	}
	l.DentriesFor.Store(l.Process.Load() + 1)
	f.cache.Names.Inherit()
}

// inheritRecords takes in the names and the losses.
func (f *handler) inheritRecords(p *vfs.Predecessor, places []*ledger.Place, losses *ledger.Losses) {
	for _, h := range p.Handles {
		f.moves.InheritName(h.Ino, &h.Name)
	}
	for _, c := range p.Changes {
		f.moves.InheritName(c.Ino, &c.Name)
	}
	for _, b := range p.Bases {
		f.moves.InheritName(b.Ino, &b.Name)
	}
	for _, at := range places {
		if !protocol.IsPast(at.Node) {
			f.moves.InheritPlace(at)
		}
	}
	if losses != nil {
		f.losses.all = Losses(*losses)
	}
}

// resume takes over the handles and the requests, and ends the pause.
func (s *Server) resume(p *vfs.Predecessor) {
	f, left := s.handler, cmp.Or(p.Handover, &ledger.Handover{})
	isLogged := p.Ledger.IsLogged()
	hasLosses := slices.ContainsFunc(p.Changes, func(c *ledger.Change) bool { return c.Error.Load() != 0 })
	requests := s.fuse.Inherit(left.Requests, dispatch.Repeat{Changes: isLogged, Syncs: isLogged && !hasLosses})
	s.cfg.FS.KeepEffects(requests.Unanswered)
	f.files.SetProcess(p.Ledger.Process.Load())
	f.dirs.SetProcess(p.Ledger.Process.Load())
	for _, record := range p.Handles { // before Resume, which drops pages
		if !record.IsDir && !requests.Unanswered[record.Request] {
			f.cache.Inherited(record.Ino, canRead(record.Flags))
		}
	}
	f.cache.Restore(left.Cached)
	for i, h := range s.cfg.FS.Resume(p, requests.Newest) {
		switch record := p.Handles[i]; {
		case requests.Unanswered[record.Request]: // the kernel has never got the handle
			h.Release()
		case h.Dir != nil:
			f.dirs.Put(record.ID, h.Dir)
		default:
			f.files.Put(record.ID, &file{h: h.File, ino: record.Ino, flags: record.Flags & openFlags})
		}
	}
	f.moves.InheritLookups(requests.LookingUp)
	if failed := s.fuse.Fail(requests); p.Handover == nil {
		s.cfg.Logger.Warn("taking over from a process that has died", "open", len(p.Handles), "failed_calls", failed)
	}
	s.fuse.Resume()
}
