package node

import (
	"errors"
	"io"
	"testing"

	"dfs/blob"
	"dfs/cmd/dfsmount/mount"
	"dfs/fs"
)

// The client makes the calls itself, without the checks of a mount.
func TestSquashedCertificate_IsEnforcedByTheNode(t *testing.T) {
	t.Parallel()
	w := newBoundWorld(t)
	ctx := t.Context()
	root := w.mount(w.issue("boss", fs.Scope{}), mount.Config{}).FS
	_, hidden := root.Setattr(ctx, w.outside, fs.Setattr{Set: fs.SetMode, Mode: 0o600})
	_, opened := root.Setattr(ctx, w.inside, fs.Setattr{Set: fs.SetMode, Mode: 0o4777})
	if err := errors.Join(hidden, opened, root.Setxattr(ctx, w.inside, fs.CapabilityXattr, []byte("c"), 0), root.Sync(ctx)); err != nil {
		t.Fatal(err)
	}
	meta, blobs := w.rpc(w.issue("lab", fs.Scope{Squash: fs.Squash{UID: fs.Nobody, GID: fs.Nobody}}))
	s, err := meta.OpenSession(ctx, fs.Mount{})
	if err != nil {
		t.Fatal(err)
	}
	get := func(ino fs.Ino, named bool) error {
		e, info, index := w.layout(ino)
		ctx := ctx
		if info.Sum = 0; named {
			ctx = blob.WithFileRef(ctx, blob.FileRef{Session: s.ID, Epoch: s.Epoch, Ino: ino, Off: e.Off, Index: index})
		}
		_, err := blobs.Get(ctx, &info, uint32(e.BlobOff), 10)
		return err
	}
	if err := get(w.inside, true); err != nil {
		t.Errorf("the blob of a file that everybody may read: %v", err)
	}
	_, unbound := meta.Layout(ctx, w.inside, 0, 10)
	_, layout := meta.Layout(fs.WithSession(ctx, &s), w.outside, 0, 10)
	_, pin := meta.Pin(ctx, s, w.outside)
	_, secrets := meta.AccountSecrets(ctx)
	_, watch := w.node.meta.Watch(fs.WithCaller(ctx, fs.Caller{Owner: fs.Owner{Scope: fs.Scope{Squash: s.Squash}}}), fs.WatchRequest{})
	for what, err := range map[string]error{"a read without a session": unbound, "layout": layout, "pin": pin, "secrets": secrets,
		"watch": watch, "dump": meta.DumpMetadata(ctx, io.Discard), "blob": get(w.outside, true), "blob without a file": get(w.outside, false),
	} {
		if !errors.Is(err, fs.ErrAccess) {
			t.Errorf("%s: %v", what, err)
		}
	}
	if status, err := meta.Status(ctx); err != nil || len(status.Sessions) > 0 {
		t.Errorf("status: %+v, %v", status, err)
	}

	// The write asks for neither the set-uid bit nor the capabilities to be removed.
	write := &fs.Write{Ino: w.inside, Extents: []fs.Extent{{Len: 1, Data: []byte("x")}}}
	r, err := meta.Commit(ctx, &fs.Tx{ID: fs.TxID{Session: s.ID, Seq: 1}, Epoch: s.Epoch, Ops: []fs.Op{write}})
	if err != nil || r.Err != fs.CodeOK || r.Results[0].Attr.Mode != 0o777 {
		t.Errorf("write: %+v, %v", r, err)
	}
	if _, err := root.Getxattr(ctx, w.inside, fs.CapabilityXattr); !errors.Is(err, fs.ErrNoXattr) {
		t.Errorf("the capabilities after a write: %v", err)
	}
}
