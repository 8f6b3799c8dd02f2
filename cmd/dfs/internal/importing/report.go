package importing

import (
	"errors"
	"fmt"
	"io"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/dustin/go-humanize"
	"golang.org/x/sys/unix"

	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/dfs/internal/remote"
	"dfs/cmd/internal/printable"
	"dfs/fs"
	"dfs/fs/treecopy"
)

// Result counts what an import or a verification has done. Directories count as files, and the names of
// one file count once.
type Result struct {
	Files       uint64 // that are up to date, or that were compared
	Copied      uint64 // of these, new or replaced; no directories
	ReadBytes   uint64
	Removed     uint64 // a directory counts once, with all its content
	Adapted     uint64 // stored in another way than the source has them
	LeftOut     uint64 // snapshots and other filesystems; not what --exclude names
	Kept        uint64 // in the target, because somebody else has made or changed them
	Changed     uint64 // while they were read
	Failed      uint64
	Differences uint64 // that --verify has found
}

// report prints a line for each file that needs attention, and the progress. Any goroutine may use it.
type report struct {
	source string
	target string // with its prefix
	stderr io.Writer
	plan   io.Writer // gets the changes that a dry run finds; otherwise nil

	mu sync.Mutex
	Result
	progress *output.Progress
	noted    map[string]bool
}

func newReport(stderr io.Writer, target string) *report {
	return &report{target: remote.Prefix + target, stderr: stderr,
		progress: output.NewProgress(stderr, "", -1), noted: map[string]bool{}}
}

// count changes the result, and shows it.
func (r *report) count(change func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change()
	if r.progress.Out != nil {
		r.progress.What = output.Count(r.Files) + " files"
		r.progress.Advance(r.ReadBytes)
	}
}

func (r *report) end() { r.progress.Clear() }

func (r *report) read(bytes int) { r.count(func() { r.ReadBytes += uint64(bytes) }) }

func (r *report) removed(dir *treecopy.Entry, name string) {
	r.count(func() { r.Removed++ })
	if r.plan != nil {
		r.announce("remove", path.Join(dir.Path(), name))
	}
}

var verbs = map[treecopy.Change]string{treecopy.ChangeAdd: "add", treecopy.ChangeReplace: "replace",
	treecopy.ChangeAttributes: "set the attributes of"}

func (r *report) would(e *treecopy.Entry, change treecopy.Change) {
	r.announce(verbs[change], e.Path())
}

// announce prints a line of a dry run. name is the path from the target.
func (r *report) announce(verb, name string) {
	r.count(func() {
		r.progress.Clear()
		output.Printf(r.plan, "would %s %s\n", verb, r.inTarget(name))
	})
}

func (r *report) inTarget(name string) string {
	if name == "" {
		return r.target
	}
	return strings.TrimSuffix(r.target, "/") + "/" + name
}

// kept reports treecopy.ErrForeign.
func (r *report) kept(e *treecopy.Entry, err error) {
	name := e.Path()
	if below, ok := errors.AsType[*treecopy.ForeignError](err); ok {
		name = path.Join(name, below.Path)
	}
	r.count(func() {
		r.Kept++
		r.progress.Clear()
		output.Printf(r.stderr, "%s differs from SOURCE and is kept, because this import has not made it, "+
			"or it was changed in dfs since\n", r.inTarget(name))
	})
}

func (r *report) done(_ *treecopy.Entry, isCopied bool) {
	r.count(func() {
		r.Files++
		if isCopied {
			r.Copied++
		}
	})
}

// say prints a sentence about an entry, and counts it in n.
func (r *report) say(n *uint64, e *treecopy.Entry, text string) {
	r.count(func() {
		*n++
		r.progress.Clear()
		output.Printf(r.stderr, "%s %s\n", filepath.Join(r.source, e.Origin), text)
	})
}

func (r *report) note(e *treecopy.Entry, text string) { r.say(&r.Adapted, e, text) }

// noteOnce is note for what may concern every file.
func (r *report) noteOnce(e *treecopy.Entry, text string) {
	r.mu.Lock()
	isNew := !r.noted[text]
	r.noted[text] = true
	r.mu.Unlock()
	if isNew {
		r.note(e, text)
	}
}

func (r *report) differs(e *treecopy.Entry, how string) { r.say(&r.Differences, e, how) }

// refusals are the errors of the cluster that concern one file.
var refusals = []error{fs.ErrNameTooLong, fs.ErrXattrTooBig, fs.ErrFileTooBig, fs.ErrTooManyLinks, fs.ErrInvalid,
	fs.ErrPermission, fs.ErrAccess, fs.ErrExist, fs.ErrNotExist, fs.ErrIsDir, fs.ErrNotDir, fs.ErrBusy, fs.ErrCorrupt}

// failed reports the error of an entry. It returns those errors that the next entries would meet, too.
func (r *report) failed(e *treecopy.Entry, err error) error {
	_, isOfSource := errors.AsType[sourceError](err)
	isRefusal := slices.ContainsFunc(refusals, func(refusal error) bool { return errors.Is(err, refusal) })
	switch {
	case errors.Is(err, treecopy.ErrNotDurable):
		return err
	case errors.Is(err, treecopy.ErrForeign):
		r.kept(e, err)
	case errors.Is(err, treecopy.ErrTooOpen):
		r.say(&r.Failed, e, "is not copied, because "+r.inTarget(e.Path())+" is open to more users, and others have "+
			"made or changed it; give that directory the same group and mode, or choose another TARGET")
	case errors.Is(err, treecopy.ErrForeignLink):
		r.say(&r.Failed, e, "is not copied, because it is a hard link to a file that others have made or changed in dfs")
	case errors.Is(err, errChanged):
		r.say(&r.Changed, e, errChanged.Error())
	case isOfSource && errors.Is(err, unix.ENOENT):
		r.say(&r.Changed, e, "was removed before it was read")
	case errors.Is(err, fs.ErrNotEmpty):
		r.say(&r.Failed, e, "is not copied, because the target has a directory of this name; --delete removes that")
	case isOfSource || isRefusal:
		r.say(&r.Failed, e, "has failed: "+err.Error())
	default:
		return fmt.Errorf("%s: %w", filepath.Join(r.source, e.Origin), err)
	}
	return nil
}

func (r *Result) write(w io.Writer, o *options) error {
	if o.dryRun {
		return output.Printf(w, "would copy %s and remove %s; nothing was changed\n", printable.Plural(r.Copied, "file"),
			printable.Agree(r.Removed, "file or tree", "files or trees"))
	}
	if o.verify {
		return output.Printf(w, "compared %s with %s of data: %s\n", printable.Plural(r.Files, "file"),
			humanize.IBytes(r.ReadBytes), printable.Plural(r.Differences, "difference"))
	}
	return output.Printf(w, "copied %s with %s, removed %s, adapted %d; up to date, with directories: %d\n",
		printable.Plural(r.Copied, "file"), humanize.IBytes(r.ReadBytes),
		printable.Agree(r.Removed, "file or tree", "files or trees"), r.Adapted, r.Files)
}

// verdict returns an error unless the target is known to have everything.
func (r *Result) verdict() error {
	var faults []string
	if r.Failed > 0 {
		faults = append(faults, printable.Agree(r.Failed, "file has", "files have")+" failed")
	}
	if r.Kept > 0 {
		faults = append(faults, printable.Agree(r.Kept, "file in the target was", "files in the target were")+
			" kept; --force overwrites such files, and --dry-run shows what it would do")
	}
	if r.Changed > 0 {
		faults = append(faults, printable.Agree(r.Changed, "file has", "files have")+" changed meanwhile; run the command again")
	}
	if r.Differences > 0 {
		faults = append(faults, "the trees differ; import again, and first remove the files with other content from the target")
	}
	if faults == nil {
		return nil
	}
	return errors.New(strings.Join(faults, "; "))
}
