package writeback

import (
	"context"
	"testing"
	"testing/synctest"

	"dfs/fs"
	"dfs/fs/internal/ledger"
	"dfs/fs/vfs/client"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

// rootSquash tells a mount that root is user 7. The cluster does not enforce that.
type rootSquash struct{ fs.Meta }

func (m rootSquash) OpenSession(ctx context.Context, who fs.Mount) (fs.Session, error) {
	s, err := m.Meta.OpenSession(ctx, who)
	s.Squash = fs.Squash{UID: 7, GID: 7}
	return s, err
}

func TestSquashedRoot_HasNoAccessToTheFilesOfOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRigWith(t, func(m fs.Meta) fs.Meta { return rootSquash{m} })
		r.cache.SetSquash(fs.Squash{}) // so the journal accepts the setup
		n, root := r.createSynced("f"), FromRoot(t.Context())
		r.wantErr(r.PermitWrite(t.Context(), n.ino), fs.ErrAccess)
		r.chmod(n, 0o755)
		r.write(n, []byte("the next change waits for this"), 0)
		r.setattr(t.Context(), n, fs.Setattr{Set: fs.SetMode | fs.SetUID, Mode: 0o700, UID: 1000})
		r.wantErr(r.PermitOpen(t.Context(), n.ino, state.PermExecute), nil)
		r.wantErr(r.PermitOpen(root, n.ino, state.PermExecute), fs.ErrAccess)
		r.wantErr(r.PermitSearch(root, n.ino), fs.ErrAccess)
		chmod := fs.Setattr{Ino: n.ino, Set: fs.SetMode, Mode: 0o777}
		if _, err := r.Do(root, &chmod); err == nil {
			t.Error("root has changed the mode")
		}
		if r.PermitSetattr(root, chmod) == nil || r.permitRoot(root, []fs.Op{&fs.UpdateAtime{Ino: fs.RootIno}, &chmod}) == nil {
			t.Error("root may change the mode with a pending change, or with a second operation")
		}
	})
}

// A file that seems to be missing, or to have no ACL, may pass a check.
func TestCheckOfPermissions_FailsDuringAnOutage(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		for _, step := range []string{"getattr", "getxattr", "lookup"} {
			r.failOnce(step, fs.ErrUnavailable)
		}
		files := shownFiles{t.Context(), r.Writer}
		_, err := files.Attr(7)
		r.wantErr(err, fs.ErrUnavailable)
		_, err = files.AccessACL(7)
		r.wantErr(err, fs.ErrUnavailable)
		_, err = files.Child(7, "f")
		r.wantErr(err, fs.ErrUnavailable)
	})
}

func TestJournal_RefusesWhatTheCertificateForbids(t *testing.T) {
	for _, isInherited := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			r := newRigWith(t, func(m fs.Meta) fs.Meta { return rootSquash{m} })
			if isInherited {
				r.cache.SetSquash(fs.Squash{})
				client.Continue(client.Config{Cache: r.cache}, &ledger.Sessions{Latest: r.client.Session().Session}, nil)
			}
			ino := must.Get(r.client.NewIno(t.Context()))
			create := &fs.Create{Ino: ino, Parent: fs.RootIno, Name: "f", Type: fs.TypeRegular}
			if _, err := r.Do(t.Context(), create); err == nil {
				t.Errorf("inherited: %t; the mount has created a file of root", isInherited)
			}
		})
	}
}
