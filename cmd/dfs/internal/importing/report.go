package importing

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/dustin/go-humanize"
	"golang.org/x/sys/unix"

	"dfs/cmd/dfs/internal/output"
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
	Changed     uint64 // while they were read
	Failed      uint64
	Differences uint64 // that --verify has found
}

// report prints a line for each file that needs attention, and the progress. Any goroutine may use it.
type report struct {
	source string
	stderr io.Writer

	mu sync.Mutex
	Result
	progress *output.Progress
	noted    map[string]bool
}

func newReport(stderr io.Writer) *report {
	return &report{stderr: stderr, progress: output.NewProgress(stderr, "", -1), noted: map[string]bool{}}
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

func (r *report) removed(*treecopy.Entry, string) { r.count(func() { r.Removed++ }) }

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

func (r *Result) write(w io.Writer, isVerification bool) error {
	if isVerification {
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
