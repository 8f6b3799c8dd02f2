package state_test

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/raftmeta/state/internal/record"
	"dfs/test/must"
)

func (c *cluster) givePolicy(id fs.BlobID, p fs.Policy) {
	c.t.Helper()
	c.do(&command.SetBlobPolicies{Began: c.index, Blobs: []command.BlobPolicy{{Blob: id, Policy: p}}})
}

func TestUncodedIndex_HasTheBlobsThatAreDue(t *testing.T) {
	c := newCluster(t)
	c.file(2, "a")
	var ids []fs.BlobID
	for i, length := range []uint32{10, 10, 10, 10, 4, 10} {
		info := c.info(length)
		c.store(2, 10*uint64(i), info)
		ids = append(ids, info.ID)
	}
	has := func(aged uint64, hasDefaultCode bool, want ...int) {
		t.Helper()
		must.Succeed(t, state.Check(c.kv))
		var got []int
		for page := make([]state.BlobRecord, 1); len(page) > 0; {
			if page = must.Get(c.view().UncodedBlobs(aged, hasDefaultCode, &page[0], 1)); len(page) > 0 {
				got = append(got, slices.Index(ids, page[0].ID))
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("the blobs %v are due, want %v", got, want)
		}
	}
	c.do(&command.RaiseLevel{Level: state.NewestLevel})
	c.refuse(fs.CodeInvalid, &command.IndexUncoded{Blobs: 2})
	c.do(&command.IndexUncoded{BytesMin: 10, Blobs: 2})
	c.givePolicy(ids[1], fs.Policy{Code: fs.PolicyOff})
	c.givePolicy(ids[2], fs.Policy{Code: "4+2"})
	c.givePolicy(ids[3], fs.Policy{Code: "4+2", OldAfter: time.Hour})
	has(c.index, true, 2, 0)
	for !must.Get(c.view().HasUncodedIndex(10)) {
		c.do(&command.IndexUncoded{BytesMin: 10, Blobs: 2})
	}
	has(c.index, true, 2, 0, 5)
	has(c.blob(ids[0]).Index, true, 0)
	has(math.MaxUint64, false, 2, 3)
	c.do(&command.AgeBlobs{Blobs: ids})
	has(0, true, 3)
	c.ok(&fs.Setattr{Ino: 2, Set: fs.SetSize, Size: 52, Time: 9})
	c.do(&command.IndexUncoded{BytesMin: 4, Blobs: 10})
	has(c.index, true, 3, 2, 0, 4)

	b, lacking, surplus := c.blob(ids[0]), c.kv.Clone(), c.kv.Clone()
	must.Succeed(t, lacking.Delete(record.UncodedKey(&b)))
	b.Index++
	must.Succeed(t, surplus.Set(record.UncodedKey(&b), record.Encode(&record.Empty{})))
	for _, kv := range []*state.Memory{lacking, surplus} {
		if err := state.Check(kv); !strings.Contains(fmt.Sprint(err), "uncoded") {
			t.Errorf("the check of a damaged index: %v", err)
		}
	}
}

func TestStripe_ParityFollowsTheClassOfItsData(t *testing.T) {
	c, a, b := striped(t)
	c.do(&command.RaiseLevel{Level: state.NewestLevel})
	has := func(id fs.BlobID, want string) {
		t.Helper()
		if r := c.blob(id); r.Class() != want {
			t.Errorf("blob %v has class %q, want %q", id, r.Class(), want)
		}
	}
	c.givePolicy(a, fs.Policy{Class: fs.ClassSSD})
	has(parity, fs.ClassSSD)
	c.givePolicy(b, fs.Policy{Class: fs.ClassSSD, OldAfter: time.Hour, OldClass: fs.ClassHDD})
	has(parity, fs.ClassHDD)
	c.givePolicy(a, fs.Policy{Class: fs.ClassHDD})
	c.ok(&fs.Setattr{Ino: 2, Set: fs.SetSize, Size: 10, Time: 9})
	has(b, fs.ClassHDD) // it would never get old
	c.givePolicy(a, fs.Policy{})
	has(parity, "")
}
