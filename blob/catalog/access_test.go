package catalog

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blob"
	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/test/must"
)

// open appends a session of an owner to the log, and returns a transaction of that session.
func (h *history) open(owner fs.Owner) blob.Tx {
	h.log = append(h.log, &command.OpenSession{Owner: owner, Mount: fs.Mount{Subtree: owner.Scope.Subtree}})
	return blob.Tx{ID: fs.TxID{Session: 2, Seq: 1}, Epoch: fs.Epoch(len(h.log))}
}

func TestAccess_NeedsTheEpochAndTheScopeOfTheSession(t *testing.T) {
	h, info := newHistory(t)
	h.log = append(h.log, &command.AllocInos{Session: 1, Epoch: firstEpoch, N: 1})
	h.commit(nil, &fs.Create{Parent: fs.RootIno, Name: "dir", Ino: h.file + 1, Type: fs.TypeDir})
	owner := fs.Owner{Name: "m", Role: "mount", Scope: fs.Scope{Subtree: "/dir"}}
	tx := h.open(owner)
	for _, c := range h.catalogs() {
		must.Succeed(t, c.MayStage(t.Context(), owner, tx))
		for range 2 { // a refusal is not remembered as a permission
			if err := c.MayStage(t.Context(), owner, blob.Tx{ID: tx.ID, Epoch: tx.Epoch - 1}); !errors.Is(err, fs.ErrFenced) {
				t.Errorf("%T: with another epoch: %v", c, err)
			}
		}
		namesake := owner
		namesake.Scope.Subtree = "/other"
		if err := c.MayStage(t.Context(), namesake, tx); !errors.Is(err, fs.ErrPermission) {
			t.Errorf("%T: with another scope: %v", c, err)
		}
		outside := &Read{Caller: owner, File: blob.FileRef{Session: 2, Epoch: tx.Epoch, Ino: h.file}, Blob: info.ID, N: 1}
		if g, err := c.MayGet(t.Context(), outside); !errors.Is(err, fs.ErrAccess) {
			t.Errorf("%T: a file outside of the subtree: %+v, %v", c, g, err)
		}
	}
}

// The rest of the blob may belong to other files.
func TestAccess_ToAPartOfABlobGrantsNoMore(t *testing.T) {
	h, info := newHistory(t)
	h.commit(nil, &fs.Setattr{Ino: h.file, Set: fs.SetSize, Size: 100})
	for _, c := range h.catalogs() {
		read := &Read{File: blob.FileRef{Session: 1, Epoch: firstEpoch, Ino: h.file}, Blob: info.ID, N: 100}
		if g, err := c.MayGet(t.Context(), read); err != nil || g.Whole {
			t.Errorf("%T: the file's part: %+v, %v", c, g, err)
		}
		read.N++
		if g, err := c.MayGet(t.Context(), read); !errors.Is(err, fs.ErrAccess) {
			t.Errorf("%T: one more byte: %+v, %v", c, g, err)
		}
	}
}

// A refusal would be final for the mount.
func TestAccess_IsNotRefusedByANodeThatIsBehind(t *testing.T) {
	h, info := newHistory(t)
	written := len(h.log)
	tx := h.open(fs.Owner{})
	c := testClient(t, &Seen{}, h.upTo(written-1, 1))
	if err := c.MayStage(t.Context(), fs.Owner{}, tx); !errors.Is(err, fs.ErrUnavailable) {
		t.Errorf("a new session: %v", err)
	}
	read := &Read{File: blob.FileRef{Session: 1, Epoch: firstEpoch, Ino: h.file, Index: uint64(written)}, Blob: info.ID, N: 1}
	if _, err := c.MayGet(t.Context(), read); !errors.Is(err, fs.ErrUnavailable) {
		t.Errorf("a new file: %v", err)
	}
	read.File = blob.FileRef{Session: tx.ID.Session, Epoch: tx.Epoch, Ino: h.file}
	if _, err := c.MayGet(t.Context(), read); !errors.Is(err, fs.ErrUnavailable) {
		t.Errorf("a read of a new session: %v", err)
	}
}

func TestGrant_Expires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g grants
		g.put(stageKey{}, nil)
		time.Sleep(grantFor)
		if _, ok := g.get(stageKey{}); ok {
			t.Error("the grant still holds")
		}
	})
}

func TestAccess_ToAllButTheLastByteIsNotToTheWholeBlob(t *testing.T) {
	h, info := newHistory(t)
	h.commit(nil, &fs.Setattr{Ino: h.file, Set: fs.SetSize, Size: uint64(info.Length) - 1})
	for _, c := range h.catalogs() {
		read := &Read{File: blob.FileRef{Session: 1, Epoch: firstEpoch, Ino: h.file}, Blob: info.ID, N: 1}
		if g, err := c.MayGet(t.Context(), read); err != nil || g.Whole {
			t.Errorf("%T: %+v, %v", c, g, err)
		}
	}
}

func TestGrant_HoldsOnlyForItsSessionAndFile(t *testing.T) {
	h, info := newHistory(t)
	c := testClient(t, &Seen{}, h.upTo(len(h.log), 1))
	must.Get(c.MayGet(t.Context(), &Read{File: blob.FileRef{Session: 1, Epoch: firstEpoch, Ino: h.file}, Blob: info.ID, N: 1}))
	for _, file := range []blob.FileRef{
		{Session: 2, Epoch: firstEpoch, Ino: h.file},
		{Session: 1, Epoch: firstEpoch - 1, Ino: h.file},
		{Session: 1, Epoch: firstEpoch, Ino: h.file + 1},
	} {
		if g, err := c.MayGet(t.Context(), &Read{File: file, Blob: info.ID, N: 1}); err == nil {
			t.Errorf("%+v may read %+v", file, g)
		}
	}
}
