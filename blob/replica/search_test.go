package replica

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blob"
	"dfs/blob/replica/internal/task"
	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/test/must"
)

// withLostBlob runs a test in fake time. The blob lists a, b and c, and no node has it. Node b reads
// from a, b, c and d, in that order.
func withLostBlob(t *testing.T, test func(t *testing.T, w *world, env *task.Env, info *fs.BlobInfo)) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, six[:4]...)
		defer w.close()
		id, env := written(w, w.newWriter(), 1, six[:3]...)[0].id, w.nodes["b"].keeper.env
		for _, n := range w.nodes {
			must.Succeed(t, n.disk.Delete(t.Context(), []fs.BlobID{id}))
		}
		env.Pool.ReadOrder = func(nodes []fs.NodeInfo) []fs.NodeInfo { return nodes }
		test(t, w, env, &w.table()[0].BlobInfo)
	})
}

// No task asks for an unreadable blob again, so a search must not give up a blob that may still exist.
func TestSearch_GivesUpABlobOnlyIfNoWorkingNodeHasIt(t *testing.T) {
	events := []string{"nothing", "time-out", "failed unlisted node", "no leader", "move", "returned disk", "cancel"}
	for _, event := range events {
		withLostBlob(t, func(t *testing.T, w *world, env *task.Env, info *fs.BlobInfo) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			meanwhile := func(act func()) { w.nodes["d"].onDisk("get", func() error { act(); return nil }) }
			switch event {
			case "time-out":
				w.nodes["a"].failOnDisk("get", fs.ErrTimeout)
			case "failed unlisted node":
				env.Pool.RecordFailure("d", fs.ErrUnavailable)
			case "no leader":
				env.Catalog = withoutLeader{env.Catalog}
			case "move":
				meanwhile(func() {
					w.decide(&command.SetReplicas{Blob: info.ID, Add: six[3:4], Remove: six[2:3]})
					w.catchUp()
				})
			case "returned disk":
				meanwhile(w.nodes["b"].keeper.Inspect)
			case "cancel":
				meanwhile(cancel)
			}
			_, err := env.ReadWhole(ctx, "repair.read", info, false, "")
			if isGivenUp := env.Unreadable.Has(info.ID); err == nil || isGivenUp != (event == "nothing") {
				t.Errorf("after %q the blob counts as unreadable: %t, %v", event, isGivenUp, err)
			}
		})
	}
}

func TestSearch_GivesUpACodedBlobOnlyByItsPresentStripe(t *testing.T) {
	for _, event := range []string{"nothing", "coded since", "move"} {
		w, ids := newStripe(t, "g")
		for i, id := range six[:3] {
			must.Succeed(t, w.nodes[id].disk.Delete(t.Context(), ids[i:i+1]))
		}
		if event == "move" {
			var reads atomic.Int64
			w.nodes["d"].onDisk("get", func() error {
				if reads.Add(1) == 2 { // the first read looks for the blob itself, before the stripe is known
					w.decide(&command.SetReplicas{Blob: ids[1], Add: []fs.NodeID{"g"}, Remove: six[1:2]})
					w.catchUp()
				}
				return nil
			})
		}
		env, info := w.nodes["a"].keeper.env, blobOf(ids[0]).Info(six[:1])
		_, err := env.ReadWhole(t.Context(), "repair.read", &info, event != "coded since", "")
		if isGivenUp := env.Unreadable.Has(info.ID); err == nil || isGivenUp != (event == "nothing") {
			t.Errorf("after %q the blob counts as unreadable: %t, %v", event, isGivenUp, err)
		}
	}
}

func TestUnreadableBlob_IsSoughtAgainIfASourceMayBeBack(t *testing.T) {
	for _, event := range []string{"nothing", "failed disk", "returned disk", "scrub"} {
		withLostBlob(t, func(t *testing.T, w *world, env *task.Env, info *fs.BlobInfo) {
			k := w.nodes["b"].keeper
			if event == "failed disk" {
				w.nodes["a"].failOnDisk("get", &blob.DiskFailedError{Since: time.Now()})
			}
			if _, err := env.ReadWhole(t.Context(), "repair.read", info, false, ""); !env.Unreadable.Has(info.ID) {
				t.Fatalf("the search has not given up the blob: %v", err)
			}
			must.Get(w.nodes["c"].disk.Stage(t.Context(), repairLabel, blobOf(info.ID)))
			go k.scrubber.Run(t.Context())
			time.Sleep(2 * time.Minute)
			switch event {
			case "returned disk":
				k.Inspect()
			case "scrub":
				k.Scrub()
			}
			synctest.Wait()
			if _, err := env.ReadWhole(t.Context(), "repair.read", info, false, ""); (err != nil) != (event == "nothing") {
				t.Errorf("after %q: %v", event, err)
			}
		})
	}
}

func TestSearch_FindsACopyThatWasHealedAfterItsRead(t *testing.T) {
	withLostBlob(t, func(t *testing.T, w *world, env *task.Env, info *fs.BlobInfo) {
		a := w.nodes["a"].disk
		must.Get(a.Stage(t.Context(), repairLabel, blobOf(info.ID)))
		a.Damage(info.ID, 3)
		w.nodes["d"].onDisk("get", func() error {
			must.Succeed(t, a.Delete(t.Context(), []fs.BlobID{info.ID}))
			must.Get(a.Stage(t.Context(), repairLabel, blobOf(info.ID)))
			return nil
		})
		if _, err := env.ReadWhole(t.Context(), "repair.read", info, false, ""); err != nil || env.Unreadable.Has(info.ID) {
			t.Errorf("the search has given up the blob: %v", err)
		}
	})
}
