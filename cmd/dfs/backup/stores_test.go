package backup

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

const oneDay = 24 * time.Hour

// replaceFile gives the file "f" a new blob.
func (w *world) replaceFile() {
	if _, err := w.fs.Lookup(w.t.Context(), w.fs.Root(), "f"); err == nil {
		w.remove(w.fs.Root(), "f")
	}
	w.write(w.fs.Root(), "f", 0o644, 0, bytes.Repeat([]byte("f"), 100_000))
}

// backUpVersions makes n backups that share no blob.
func (w *world) backUpVersions(d repository, n int) []string {
	for range n {
		w.replaceFile()
		create(w.t, d, w, n)
	}
	return backups(w.t, d)
}

func (w *world) requireRestored(d repository) {
	w.t.Helper()
	fresh := newWorld(w.t)
	fresh.restore(d.Repository, "")
	requireEqual(w.t, fresh.list(), w.list())
}

func requireMessage(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("%v, want: %s", err, want)
	}
}

func TestMisspelledPlace_IsRefusedUnlessItHasBackups(t *testing.T) {
	t.Chdir(t.TempDir())
	for place, want := range map[string]string{"": "name a directory", " ": "name a directory", "s3:b/x": "s3://b/x",
		"s3:/b/x": "s3://b/x", "S3://b/x": "s3://b/x", "s3//b/x": "s3://b/x", " s3://b/x": "s3://b/x", "gs://b/x": "s3://b/x",
		"s3:http://localhost/b": "AWS_ENDPOINT_URL", "dfs://a": "dfs mirror", "u@localhost:/x": "mount", "localhost:x": "mount",
		"127.0.0.10:9000/b": "mount", `\\localhost\x`: "mount", "//localhost/x": "mount", "~/x": "whole path", "file:///x": "write /x"} {
		_, err := Open(t.Context(), place)
		requireMessage(t, err, want)
	}
	create(t, repository{Repository: must.Get(Open(t.Context(), "./s3:b/x"))}, newWorld(t), 1)
	for _, place := range []string{"s3:b/x", ".", "b", "s3/b", "../b", "a/b:c", "//tmp/b", "b-2026-03-01T04:00:00+01:00"} {
		must.Get(Open(t.Context(), place))
	}
}

func TestSharedObjectThatIsLostOrDamaged_CostsNothingAndIsMended(t *testing.T) {
	imitate(t, func(t *testing.T, m *imitation) {
		w, plain := newWorld(t), m.open(t)
		w.backUpVersions(plain.encrypted(t, "one"), 1)
		must.Get(plain.encrypted(t, "one").AddKey(t.Context(), "two"))
		whole := m.objects
		for key, o := range whole {
			if strings.HasPrefix(key, blobsDir) || strings.HasPrefix(key, dumpsDir) || strings.HasPrefix(key, piecesDir) {
				continue
			}
			for _, lost := range []bool{false, true} {
				m.objects = maps.Clone(whole)
				if m.objects[key] = (imitated{o.data[1:], o.modified}); lost {
					delete(m.objects, key)
				}
				two := plain.encrypted(t, "two")
				if id := must.Get(two.NewReader(t.Context(), "")).Cluster; id != "c1" {
					t.Errorf("without %s, the cluster is %q", key, id)
				}
				r := create(t, plain.encrypted(t, "one"), w, 1)
				if lost && keyNames.MatchString(key) { // it may have been removed
					if !slices.Equal(r.DoubtfulKeys, []string{filepath.Base(key)}) {
						t.Errorf("without %s: %+v", key, r)
					}
					m.objects[key] = o
				}
				if left := must.Get(two.verifyShared(t.Context())); left != nil || r.Copied > 0 || len(m.objects) != len(whole) {
					t.Errorf("without %s: %+v; %d objects, damaged: %v", key, r, len(m.objects), left)
				}
			}
		}
	})
}

func TestRemovedKey_IsNotBroughtBackByAProcessThatHasUsedIt(t *testing.T) {
	w, plain := newWorld(t), openDir(t)
	one := plain.encrypted(t, "one")
	create(t, one, w, 1)
	must.Get(one.AddKey(t.Context(), "two"))
	two, removed := plain.encrypted(t, "two"), one.encryption().opener
	must.Succeed(t, two.RemoveKey(t.Context(), removed.name))
	if _, err := tryCreate(t.Context(), one.Repository, w, 1); !errors.Is(err, ErrKey) {
		t.Errorf("a backup with the removed key: %v", err)
	}
	create(t, two, w, 1)
	for path, content := range plain.stored(t) {
		if content == string(removed.wrapped) {
			t.Errorf("%s has the removed key", path)
		}
	}
}

func TestBucketThatExpiresObjects_KeepsEachBackupForHalfTheirLifetime(t *testing.T) {
	const lifetime = 30 * oneDay
	for header, format := range map[string]string{"X-Amz-Expiration": `expiry-date="%s", rule-id="a"`, "X-Goog-Expiration": "%s"} {
		imitate(t, func(t *testing.T, m *imitation) {
			m.rule = func(_ *http.Request, key string, reply http.Header) string {
				maps.DeleteFunc(m.objects, func(_ string, o imitated) bool { return time.Since(o.modified) > lifetime })
				reply.Set(header, fmt.Sprintf(format, m.objects[key].modified.Add(lifetime).UTC().Format(http.TimeFormat)))
				return ""
			}
			w, plain := newWorld(t), m.open(t)
			w.replaceFile()
			must.Get(plain.encrypted(t, "daily").AddKey(t.Context(), "in the safe"))
			for round, want := range []uint64{1, 0, 1, 0, 1} {
				if r := create(t, plain.encrypted(t, "daily"), w, 7); r.Copied != want {
					t.Errorf("round %d: %+v", round, r)
				}
				m.age(14 * oneDay)
				w.requireRestored(plain.encrypted(t, "in the safe"))
			}
		})
	}
}

func TestBackupThatExpiresDuringTheNextOne_IsNoFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, d := newWorld(t), openDir(t)
		old := w.backUpVersions(d, 1)[0]
		w.replaceFile()
		time.Sleep(2 * time.Second)
		expire := func(_, _ uint64) { must.Succeed(t, os.RemoveAll(filepath.Join(d.path, dumpsDir, old))) }
		must.Get(d.Create(t.Context(), CreateConfig{Cluster: "c1", From: w, Keep: 7, RenewAfter: time.Second, Progress: expire}))
	})
}

func TestBucketThatArchivesObjects_TakesBackupsAndShowsNoDamage(t *testing.T) {
	imitate(t, func(t *testing.T, m *imitation) {
		m.refuse("InvalidObjectState", func(r *http.Request, key string) bool {
			o, exists := m.objects[key]
			return r.Method == http.MethodGet && exists && time.Since(o.modified) > 30*oneDay
		})
		w, d := newWorld(t), m.open(t)
		w.backUpVersions(d.encrypted(t, "one"), 1)
		for round := range 3 {
			m.age(20 * oneDay)
			if r := create(t, d.encrypted(t, "one"), w, 3); r.Copied > 0 || errors.Is(r.Postponed, errArchived) != (round > 0) {
				t.Errorf("round %d: %+v", round, r)
			}
		}
		fresh := newWorld(t)
		_, err := d.encrypted(t, "one").Restore(t.Context(), fresh.restoreConfig())
		requireMessage(t, err, "restore-object")
		m.age(-60 * oneDay)
		fresh.restore(d.encrypted(t, "one").Repository, "")
		requireEqual(t, fresh.list(), w.list())
	})
}

func TestBucketThatNeitherDeletesNorReplaces_TakesBackupsAndIsPrunedLater(t *testing.T) {
	imitate(t, func(t *testing.T, m *imitation) {
		m.refuse("RetentionPolicyNotMet", func(r *http.Request, key string) bool {
			return (r.Method == http.MethodPut || r.Method == http.MethodDelete) && time.Since(m.objects[key].modified) < oneDay
		})
		d := m.open(t).encrypted(t, "one")
		locked, unlock, err := d.lock(t.Context())
		must.Succeed(t, err)
		time.Sleep(2 * lockDeadAfter)
		if _, _, err := d.lock(t.Context()); !errors.Is(err, fs.ErrBusy) || locked.Err() != nil {
			t.Errorf("a second lock: %v; the first: %v", err, locked.Err())
		}
		must.Succeed(t, unlock())
		w := newWorld(t)
		w.backUpVersions(d, 2)
		if r := create(t, d, w, 1); !errors.Is(r.Postponed, errRefused) {
			t.Errorf("%+v", r)
		}
		w.requireRestored(d)
		m.age(2 * oneDay)
		if r := create(t, d, w, 1); len(r.Deleted) != 3 || r.DeletedBlobs != 1 || r.Postponed != nil {
			t.Errorf("after the retention: %+v", r)
		}
	})
}

func TestBucket_IsInTheHostNameIfTheProfileSaysSo(t *testing.T) {
	imitate(t, func(t *testing.T, m *imitation) {
		m.refuse("PathStyleDomainForbidden", func(r *http.Request, _ string) bool { return r.URL.Host != "bucket.localhost:1" })
		file := filepath.Join(t.TempDir(), "config")
		must.Succeed(t, os.WriteFile(file, []byte("[default]\n[profile a]\r\ns3 =\r\n  addressing_style = virtual\r\n"), 0o600))
		t.Setenv("AWS_CONFIG_FILE", file)
		_, err := m.open(t).Backups(t.Context())
		requireMessage(t, err, "addressing_style = virtual")
		t.Setenv("AWS_PROFILE", "a")
		newWorld(t).backUpVersions(m.open(t), 1)
	})
}

func TestEncryptedObject_IsNotLimitedByTheNumberOfParts(t *testing.T) {
	imitate(t, func(t *testing.T, m *imitation) {
		d, data := m.open(t).encrypted(t, "one"), make([]byte, 4<<20)
		must.Succeed(t, d.put(t.Context(), "dump", io.NewSectionReader(bytes.NewReader(data), 0, int64(len(data)))))
		if got := must.Get(io.ReadAll(must.Get(d.get(t.Context(), "dump")))); !bytes.Equal(got, data) || len(m.parts) != 3 {
			t.Errorf("%d bytes in %d parts", len(got), len(m.parts))
		}
	})
}

func TestReaders_NeitherWaitForABackupNorLoseTheirs(t *testing.T) {
	imitate(t, func(t *testing.T, m *imitation) {
		for _, d := range []repository{m.open(t), openDir(t)} {
			w := newWorld(t)
			name := w.backUpVersions(d, 1)[0]
			_, unlock, err := d.lock(t.Context())
			must.Succeed(t, err)
			w.requireRestored(d)
			verify(t, d, "")
			must.Succeed(t, unlock())
			w.replaceFile()
			backUp := func(state.View) error {
				synctest.Wait() // for the pin
				if r := create(t, d, w, 1); r.Deleted != nil || r.DeletedBlobs > 0 || r.Postponed == nil {
					t.Errorf("%s, while it is read: %+v", d, r)
				}
				return nil
			}
			must.Succeed(t, d.withMetadata(t.Context(), name, "", backUp))
			unpin := d.pin(t.Context(), allBackups)
			must.Succeed(t, backUp(state.View{}))
			unpin()
			if r := create(t, d, w, 1); len(r.Deleted) != 3 || r.DeletedBlobs != 1 {
				t.Errorf("%s, afterwards: %+v", d, r)
			}
		}
	})
}

func (m *imitation) setQuota(bytes int64) {
	m.refuse("QuotaExceeded", func(r *http.Request, _ string) bool {
		return r.Method == http.MethodPut && m.usedBytes()+r.ContentLength > bytes
	})
}

func TestFullStorage_TakesABackupWithALowerKeep(t *testing.T) {
	imitate(t, func(t *testing.T, m *imitation) {
		w, d := newWorld(t), m.open(t)
		names := w.backUpVersions(d, 3)
		m.setQuota(450_000)
		w.replaceFile()
		w.write(w.fs.Root(), "g", 0o644, 0, make([]byte, 100_000))
		if _, err := tryCreate(t.Context(), d.Repository, w, 3); !errors.Is(err, errFull) || !slices.Equal(backups(t, d), names) {
			t.Errorf("%v, and the backups are %v", err, backups(t, d))
		}
		if r := create(t, d, w, 2); !slices.Equal(r.Deleted, names[:2]) || r.Copied != 1 {
			t.Errorf("%+v", r)
		}
		w.requireRestored(d)
	})
}

func TestBucketTooFullForALock_IsRestoredAndPruned(t *testing.T) {
	for _, quota := range []int64{0, 250_000} {
		imitate(t, func(t *testing.T, m *imitation) {
			w, d := newWorld(t), m.open(t).encrypted(t, "one")
			names := w.backUpVersions(d, 3)
			_, unlock, err := d.lock(t.Context())
			must.Succeed(t, err)
			m.setQuota(quota)
			w.requireRestored(d)
			if p, err := d.Prune(t.Context(), Retention{Last: 1}); !errors.Is(err, fs.ErrBusy) || p.Deleted != nil {
				t.Errorf("during a backup: %+v, %v", p, err)
			}
			must.Succeed(t, unlock())
			if p := must.Get(d.Prune(t.Context(), Retention{Last: 1})); !slices.Equal(p.Deleted, names[:2]) || p.DeletedBlobs != 2 {
				t.Errorf("%+v", p)
			}
			w.requireRestored(d)
		})
	}
}

func TestPrune_KeepsTheNewestBackupThatHasAllItsObjects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, d := newWorld(t), openDir(t)
		names := w.backUpVersions(d, 3)
		for _, lost := range []int{2, 0} { // in the end, no backup is whole
			must.Succeed(t, os.Remove(blobFiles(t, d)[lost]))
			if p := must.Get(d.Prune(t.Context(), Retention{Last: 1})); !slices.Equal(backups(t, d), names[1:]) {
				t.Errorf("%+v", p)
			}
		}
	})
}
