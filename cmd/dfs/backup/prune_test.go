package backup

import (
	"context"
	"io"
	"iter"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"dfs/fs"
	"dfs/test/must"
)

// forgetful leaves objects out of one list of the dumps.
type forgetful struct {
	objects
	spoils int // the number of that list
	omits  func(name string) bool
	lists  *int
}

func (f forgetful) list(ctx context.Context, dir string) iter.Seq2[object, error] {
	if dir == dumpsDir {
		*f.lists++
	}
	spoiled := dir == dumpsDir && *f.lists == f.spoils
	return func(yield func(object, error) bool) {
		for o, err := range f.objects.list(ctx, dir) {
			if !(spoiled && f.omits(o.name)) && !yield(o, err) {
				return
			}
		}
	}
}

func TestIncompleteListInAnyStep_LosesNoBackup(t *testing.T) {
	w, first := newWorld(t), openDir(t)
	w.write(w.fs.Root(), "old", 0o644, 0, make([]byte, 100_000))
	old := create(t, first, w, 3).Name
	w.remove(w.fs.Root(), "old")
	w.write(w.fs.Root(), "new", 0o644, 0, make([]byte, 100_001))
	create(t, first, w, 3)
	for _, omits := range []func(string) bool{func(string) bool { return true }, func(name string) bool {
		return strings.HasSuffix(name, old)
	}} {
		for n, lists := 1, 1; n <= lists; n++ {
			d := openDir(t)
			must.Succeed(w.t, os.CopyFS(d.path, os.DirFS(first.path)))
			lists = 0
			_, err := tryCreate(t.Context(), &Repository{forgetful{d.objects, n, omits, &lists}, d.temp}, w, 3)
			if names := backups(t, d); len(names) != 3 {
				t.Errorf("after list %d was incomplete, the backups are %v; %v", n, names, err)
			}
			requireWhole(t, d)
		}
	}
}

func TestS3_AnswerThatIsNoListIsAnError(t *testing.T) {
	place, _ := startS3(t)
	var body atomic.Value
	proxy(t, func(w http.ResponseWriter, _ *http.Request) bool {
		_, _ = io.WriteString(w, body.Load().(string)) // the client may have gone
		return true
	})
	for _, text := range []string{
		"", "<html><body>Please log in</body></html>",
		"<ListBucketResult><IsTruncated>false</IsTruncated><Contents><Key>some/backups/meta",
		"<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>",
		"<ListBucketResult><IsTruncated>false</IsTruncated><Contents><Key>some/backups/cluster</Key></Contents></ListBucketResult>",
	} {
		body.Store(text)
		if all, err := openS3(t, place).Backups(t.Context()); err == nil {
			t.Errorf("the answer %q is taken for the list %v", text, all)
		}
	}
}

func TestS3_OtherServersGetChecksumsOnlyIfAsked(t *testing.T) {
	place, _ := startS3(t)
	var sent atomic.Bool
	proxy(t, func(_ http.ResponseWriter, r *http.Request) bool {
		for name := range r.Header {
			if strings.Contains(name, "Checksum") || strings.Contains(name, "Trailer") {
				sent.Store(true)
			}
		}
		return false
	})
	for _, choice := range []string{"", "when_supported"} {
		t.Setenv("AWS_REQUEST_CHECKSUM_CALCULATION", choice)
		if err := putText(t.Context(), openS3(t, place), "f", "text"); err != nil || sent.Load() != (choice != "") {
			t.Errorf("with the setting %q, checksums were sent: %v, %v", choice, sent.Load(), err)
		}
	}
}

// spoiling stores other bytes for each dump than it was given.
type spoiling struct{ objects }

func (s spoiling) put(ctx context.Context, name string, content io.Reader) error {
	if strings.HasPrefix(name, dumpsDir) {
		content = strings.NewReader("not the dump")
	}
	return s.objects.put(ctx, name, content)
}

func TestDumpThatWasStoredDamaged_DeletesNoOlderBackup(t *testing.T) {
	w, d := newWorld(t), openDir(t)
	old := create(t, d, w, 1).Name
	if _, err := tryCreate(t.Context(), &Repository{spoiling{d.objects}, d.temp}, w,
		1); fs.CodeOf(err) != fs.CodeCorrupt || !slices.Contains(backups(t, d), old) {
		t.Errorf("%v, and the backups are %v", err, backups(t, d))
	}
}

func TestPrune_SaysWhatItDeletesAndLeavesOtherFiles(t *testing.T) {
	w, d := newWorld(t), openDir(t)
	w.write(w.fs.Root(), "f", 0o644, 0, make([]byte, 100_000))
	old := create(t, d, w, 1).Name
	others := []string{filepath.Join(d.path, blobsDir, "notes"), filepath.Join(d.path, dumpsDir, old+".copy")}
	for _, name := range others {
		must.Succeed(w.t, os.WriteFile(name, nil, 0o600))
	}
	w.remove(w.fs.Root(), "f")
	if r := create(t, d, w, 1); !slices.Equal(r.Deleted, []string{old}) || r.DeletedBlobs != 1 {
		t.Errorf("%+v", r)
	}
	for _, name := range others {
		if _, err := os.Stat(name); err != nil {
			t.Error(err)
		}
	}
}

// lying answers one read of a dump with "no such object".
type lying struct {
	objects
	readsLeft int // until the false answer
}

func (l *lying) get(ctx context.Context, name string) (io.ReadCloser, error) {
	if strings.HasPrefix(name, dumpsDir) {
		if l.readsLeft--; l.readsLeft == 0 {
			return nil, os.ErrNotExist
		}
	}
	return l.objects.get(ctx, name)
}

func TestOneFalseAnswerAboutADump_DoesNotFailABackup(t *testing.T) {
	w, d := newWorld(t), openDir(t)
	w.write(w.fs.Root(), "f", 0o644, 0, make([]byte, 100_000))
	for read := 1; read <= 3; read++ { // the check of the new dump, and then the two that are kept
		l := &lying{d.objects, read}
		if _, err := tryCreate(t.Context(), &Repository{l, d.temp}, w, 2); err != nil || l.readsLeft > 0 {
			t.Errorf("read %d: %v, with %d reads left", read, err, l.readsLeft)
		}
		requireWhole(t, d)
	}
}

func TestPruneWithoutRules_DeletesWhatPreviewSays(t *testing.T) {
	w, d := newWorld(t), openDir(t)
	for range 5 {
		create(t, d, w, 9)
	}
	for _, c := range []struct {
		stored  rules
		deleted int
	}{{rules{Keep: Retention{Last: 9}}, 0}, {rules{}, 0}, {rules{Keep: Retention{Last: 3}}, 2}} {
		must.Succeed(t, d.writeRules(t.Context(), c.stored))
		preview, pruned := must.Get(d.Preview(t.Context(), Retention{}, false)), must.Get(d.Prune(t.Context(), Retention{}))
		if !slices.Equal(pruned.Deleted, preview.Old) || len(pruned.Deleted) != c.deleted {
			t.Errorf("the place keeps %v; Preview names %v, and Prune deletes %v", preview.Stored, preview.Old, pruned.Deleted)
		}
	}
}
