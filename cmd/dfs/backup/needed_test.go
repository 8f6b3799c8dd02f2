package backup

import (
	"context"
	"errors"
	"io"
	"os"
	"strings"
	"testing"
	"testing/synctest"

	"dfs/fs"
	"dfs/test/must"
)

// fewDescriptors refuses to open more than openDumpsMax dumps at once.
type fewDescriptors struct {
	objects
	open *int
}

type countedFile struct {
	io.ReadCloser
	open *int
}

func (f countedFile) Close() error {
	*f.open--
	return f.ReadCloser.Close()
}

func (f fewDescriptors) get(ctx context.Context, name string) (io.ReadCloser, error) {
	file, err := f.objects.get(ctx, name)
	if err != nil || !strings.HasPrefix(name, dumpsDir) {
		return file, err
	}
	if *f.open++; *f.open > openDumpsMax {
		return nil, errInjected
	}
	return countedFile{file, f.open}, nil
}

func TestManyBackups_ArePrunedAndVerifiedWithFewOpenDumps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.replaceFile()
		d := w.oldPlace(1, oneDay)
		d.Repository = &Repository{fewDescriptors{d.objects, new(int)}, "/does/not/exist"}
		for range 4 { // each has a blob of its own, and so many names that groups differ
			w.replaceFile()
			made := w.backUpAsDump(repository{Repository: &Repository{d.objects, d.path}})
			for range openDumpsMax * 2 / 3 {
				all := must.Get(d.Backups(t.Context()))
				dumps := d.path + "/" + dumpsDir + "/"
				must.Succeed(t, os.Link(dumps+made, dumps+nextBackup(all, all[len(all)-1].Time(), 0).Name))
			}
		}
		if p := must.Get(d.Prune(t.Context(), Retention{Last: len(backups(t, d)) - 1})); p.DeletedBlobs != 1 {
			t.Errorf("%+v", p)
		}
		requireWhole(t, d)
		must.Succeed(t, os.Remove(blobFiles(t, d)[0]))
		v := must.Get(d.Verify(t.Context(), VerifyConfig{Progress: func(uint64) {}}))
		for i, b := range v.Backups {
			if b.Intact() != (i >= len(v.Backups)/4) || v.Bytes != 400_000 {
				t.Errorf("backup %d: %+v; %d bytes were read", i, b, v.Bytes)
			}
		}
	})
}

func TestDamagedTemporaryFile_DropsNoNeededBlob(t *testing.T) {
	want := neededBlob{fs.BlobID{Session: 1, Counter: 2}, 3, 4}
	for name, damage := range map[string]func(*os.File){
		"cut":     func(f *os.File) { must.Do(f.Truncate(0)) },
		"changed": func(f *os.File) { must.Get(f.WriteAt([]byte{1}, 0)) },
		"zeroed":  func(f *os.File) { must.Get(f.WriteAt(make([]byte, 100), 0)) },
	} {
		f := must.Get(saveBlobs(func(yield func(neededBlob, error) bool) { yield(want, nil) }, t.TempDir()))
		defer f.Close()
		damage(f)
		var first error
		savedBlobs(f)(func(_ neededBlob, err error) bool { first = err; return false })
		if !errors.Is(first, errTemporaryFile) {
			t.Errorf("%s: %v", name, first)
		}
	}
}
