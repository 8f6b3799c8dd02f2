package backup

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"dfs/fs"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

func (m *imitation) lose(prefix string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.objects, func(key string, _ imitated) bool { return strings.HasPrefix(key, prefix) })
}

func TestKeyThatAnOldVersionMayHaveRemoved_IsReportedAndNotWrittenBack(t *testing.T) {
	imitate(t, func(t *testing.T, m *imitation) {
		w, plain := newWorld(t), m.open(t)
		one := plain.encrypted(t, "one")
		create(t, one, w, 1)
		m.lose(keysDir)
		if r := create(t, one, w, 1); r.DoubtfulKeys != nil || must.Get(one.Keys(t.Context()))[0].OnlySpare {
			t.Errorf("the only key is not mended: %+v", r)
		}
		name := must.Get(one.AddKey(t.Context(), "two"))
		m.lose(path.Join(keysDir, name))
		for _, secret := range []string{"one", "two", "one"} {
			if r := create(t, plain.encrypted(t, secret), w, 1); !slices.Equal(r.DoubtfulKeys, []string{name}) {
				t.Errorf("with the key %s: %+v", secret, r)
			}
		}
		must.Get(plain.encrypted(t, "two").AddKey(t.Context(), "two"))
		must.Succeed(t, plain.encrypted(t, "two").RemoveKey(t.Context(), name))
		if r := create(t, one, w, 1); r.DoubtfulKeys != nil {
			t.Errorf("after the removal: %+v", r)
		}
	})
}

func TestBlobThatVanishesDuringABackup_IsCopiedAgain(t *testing.T) {
	imitate(t, func(t *testing.T, m *imitation) {
		w, d := newWorld(t), m.open(t)
		w.backUpVersions(d, 1)
		lose := sync.OnceFunc(func() { m.lose(blobsDir) })
		must.Get(d.Create(t.Context(), CreateConfig{Cluster: "c1", From: w, Keep: 1, Progress: func(_, _ uint64) { lose() }}))
		w.requireRestored(d)
	})
}

// slowRemoval calls meanwhile before the deletion of a blob arrives.
type slowRemoval struct {
	objects
	meanwhile func()
}

func (s slowRemoval) remove(ctx context.Context, name string) error {
	if blobNames.MatchString(name) {
		s.meanwhile()
	}
	return s.objects.remove(ctx, name)
}

func TestPruneWithoutALock_ReportsABackupThatOvertakesIt(t *testing.T) {
	imitate(t, func(t *testing.T, m *imitation) {
		w, d := newWorld(t), m.open(t)
		w.backUpVersions(d, 2)
		m.setQuota(0)
		slow := &Repository{objects: slowRemoval{d.objects, func() {
			m.setQuota(1 << 30)
			create(t, d, w, 2)
		}}}
		if _, err := slow.Prune(t.Context(), Retention{Last: 1}); !errors.Is(err, fs.ErrBusy) {
			t.Errorf("%v, want %v", err, fs.ErrBusy)
		}
	})
}

func TestOldPlaceWithoutItsClusterObject_IsReadAndContinued(t *testing.T) {
	imitate(t, func(t *testing.T, m *imitation) {
		w, d := newWorld(t), m.open(t)
		cfg := CreateConfig{From: w, Keep: 1, Progress: func(_, _ uint64) {}}
		w.View(func(v state.View) {
			config, _, err := v.Config()
			must.Succeed(t, err)
			cfg.Cluster = config.Cluster
		})
		must.Get(d.Create(t.Context(), cfg))
		m.lose(sparesDir)
		m.lose(clusterFile)
		if id := must.Get(d.NewReader(t.Context(), "")).Cluster; id != cfg.Cluster {
			t.Errorf("the cluster is %q, want %q", id, cfg.Cluster)
		}
		must.Get(d.Create(t.Context(), cfg))
		m.lose(sparesDir)
		must.Succeed(t, putText(t.Context(), d, clusterFile, "damaged"))
		must.Get(d.Create(t.Context(), cfg))
	})
}

func TestBackupWhoseDataHasExpired_IsToldFromAWholeOne(t *testing.T) {
	imitate(t, func(t *testing.T, m *imitation) {
		w, d := newWorld(t), m.open(t).encrypted(t, "one")
		w.backUpVersions(d, 1)
		if must.Get(d.MayHaveExpired(t.Context())) {
			t.Error("data expires without a rule")
		}
		m.lose(blobsDir)
		if !must.Get(d.MayHaveExpired(t.Context())) {
			t.Error("the loss of all blobs is not noticed")
		}
		w.replaceFile()
		whole := create(t, d, w, 2).Name
		m.rule = func(_ *http.Request, _ string, reply http.Header) string {
			reply.Set("X-Goog-Expiration", time.Now().Add(oneDay).UTC().Format(http.TimeFormat))
			return ""
		}
		if _, err := m.open(t).LacksData(t.Context(), whole); !errors.Is(err, ErrKey) || !must.Get(d.MayHaveExpired(t.Context())) {
			t.Errorf("the rule is not noticed, or needs no key: %v", err)
		}
		for _, name := range backups(t, d) {
			if lacks := must.Get(d.LacksData(t.Context(), name)); lacks == (name == whole) {
				t.Errorf("%s lacks data: %v", name, lacks)
			}
		}
		all := piecesOf(t, d, whole)
		for number := range pieceCopies {
			m.lose(pieceName(all[len(all)-1], number))
			if lacks := must.Get(d.LacksData(t.Context(), whole)); lacks != (number == pieceCopies-1) {
				t.Errorf("without %d copies of a piece, it lacks data: %v", number+1, lacks)
			}
		}
	})
}

func TestCredentialsThatMayNotDelete_FailABackupThatMustDelete(t *testing.T) {
	imitate(t, func(t *testing.T, m *imitation) {
		m.refuse("AccessDenied", func(r *http.Request, _ string) bool { return r.Method == http.MethodDelete })
		w, d := newWorld(t), m.open(t)
		w.backUpVersions(d, 2)
		_, err := tryCreate(t.Context(), d.Repository, w, 2)
		requireMessage(t, err, "--keep unlimited")
		m.lose(path.Join(dumpsDir, backups(t, d)[0])) // leaves a blob, as an interrupted backup does
		create(t, d, w, Unlimited)
	})
}
