package metacall

import (
	"context"
	"math/rand"
	"reflect"
	"testing"
	"testing/quick"

	"dfs/fs"
)

// recorder notes the request that it gets, and replies with grant.
type recorder struct {
	fs.Meta
	request any
	from    fs.Session
	grant   Grant
}

func record[T any](ctx context.Context, r *recorder, request Request[T]) (T, error) {
	return Serve(ctx, r.grant.Term, func(from fs.Session) (none T, _ Grant, _ error) {
		r.request, r.from = request, from
		return none, r.grant, nil
	})
}

func (r *recorder) Getattr(ctx context.Context, ino fs.Ino) (fs.Attr, error) {
	return record(ctx, r, GetattrOf(ctx, ino))
}

func (r *recorder) Readdir(ctx context.Context, dir fs.Ino, after fs.Cookie, limit int) (fs.Listing, error) {
	return record(ctx, r, ReaddirOf(ctx, dir, after, limit))
}

func (r *recorder) Layout(ctx context.Context, ino fs.Ino, off, length uint64) (*fs.Layout, error) {
	return record(ctx, r, LayoutOf(ctx, ino, off, length))
}

func (r *recorder) Pin(ctx context.Context, _ fs.Session, ino fs.Ino) (fs.Attr, error) {
	return record(ctx, r, PinOf(ctx, ino))
}

func (r *recorder) Commit(ctx context.Context, tx *fs.Tx) (*fs.TxResult, error) {
	return record(ctx, r, CommitOf(ctx, tx))
}

func arrives[R Request[T], T any](request R) bool {
	s := fs.Session{ID: 3, Epoch: 4}
	r := &recorder{grant: Grant{9, []fs.Lease{{Ino: 5}}, []fs.Record{{}}, []fs.DirListing{{Dir: 6}}}}
	_, g, err := request.Send(context.Background(), r, &s)
	return err == nil && reflect.DeepEqual(r, &recorder{request: request, from: s, grant: g})
}

func TestSend_CarriesEveryFieldThroughMeta(t *testing.T) {
	commit := func(o CommitOptions) bool { return arrives(Commit{&fs.Tx{Epoch: 4}, o}) }
	for _, property := range []any{arrives[Getattr], arrives[Readdir], arrives[Layout], arrives[Pin], commit} {
		if err := quick.Check(property, &quick.Config{Rand: rand.New(rand.NewSource(1))}); err != nil {
			t.Error(err)
		}
	}
}

func TestSend_GrantsNothingIfAWrapperFailsAfterTheReply(t *testing.T) {
	read := Read[fs.Attr]{Call: func(ctx context.Context, m fs.Meta) (fs.Attr, error) {
		a, _ := m.Getattr(ctx, 5)
		return a, fs.ErrUnavailable
	}}
	_, g, err := read.Send(t.Context(), &recorder{grant: Grant{Leases: []fs.Lease{{Ino: 5}}}}, &fs.Session{ID: 3})
	if err == nil || g.Leases != nil {
		t.Errorf("got %v, %v", g, err)
	}
}

func TestCallWithoutSession_AsksForNoLeases(t *testing.T) {
	for _, c := range []*fs.LeaseCall{nil, {Want: fs.LeaseShared, Walk: fs.Walk{Entries: 9}}} {
		r := &recorder{}
		_, err := r.Readdir(fs.WithLeases(t.Context(), c), 5, 0, 0)
		if err != nil || !reflect.DeepEqual(r.request, Readdir{Dir: 5}) {
			t.Errorf("got %+v, %v", r.request, err)
		}
	}
}
