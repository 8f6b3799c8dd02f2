package mirror

import (
	"context"
	"errors"
	"io"
	"testing"

	"dfs/fs"
	"dfs/test/must"
)

func (s *site) SetQuota(_ context.Context, of fs.QuotaOf, change fs.LimitChange) error {
	return s.Cluster.SetQuota(of, &change)
}

func (s *site) RemoveQuota(_ context.Context, of fs.QuotaOf) error {
	return s.Cluster.SetQuota(of, nil)
}

func (s *site) RemovePolicy(_ context.Context, path string) error {
	return s.Cluster.SetPolicy(path, fs.Policy{})
}

func TestPromote_PassesAQuotaAndKeepsIt(t *testing.T) {
	for of, limits := range map[fs.QuotaOf]fs.Limits{{Path: "/"}: {Bytes: 3 * blobBytes}, {User: true, UID: 5}: {Inodes: 1}} {
		withSites(t, func(t *testing.T, a, b *site) {
			must.Get(b.follow(a, "/"))
			must.Do(b.link.setLimits(t.Context(), of, limits))
			a.writeBlob("f", 0, "a")
			a.writeBlob("g", 0, "b")
			if _, err := b.follow(a, "/"); !errors.Is(err, fs.ErrQuota) || !b.state().Applying {
				t.Fatalf("the quota of %v has not stopped the script: %v", of, err)
			}
			must.Get(b.process("").Promote(t.Context(), b.link))
			b.want("", a.list("", "/"))
			if left := must.Get(b.Quotas(t.Context(), fs.QuotaID{}, fs.QuotasMax, false)); len(left) != 1 || left[0].Limits != limits {
				t.Errorf("the quota of %v has become %+v", of, left)
			}
		})
	}
}

// meanwhile is a source that calls a function after a round has begun.
type meanwhile struct {
	Source
	do func()
}

func (s meanwhile) writeDelta(ctx context.Context, q request, w io.Writer) (fs.Time, error) {
	s.do()
	return s.Source.writeDelta(ctx, q, w)
}

func TestPromote_RemovesBordersThatWereMadeDuringTheRound(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		must.Get(b.follow(a, "/"))
		must.Get(a.user.Transact(t.Context(), nil,
			&fs.Rename{Parent: a.attr("top").Ino, Name: "keep", NewParent: fs.RootIno, NewName: "moved"}))
		_, err := b.round(meanwhile{a.sourceFor(b), func() {
			must.Do(b.link.setLimits(t.Context(), fs.QuotaOf{Path: "/top"}, fs.Limits{Inodes: 9}))
			must.Do(b.Cluster.SetPolicy("/top", fs.Policy{Replicas: 1}))
			must.Do(b.Cluster.SetPolicy("/top/keep", fs.Policy{Replicas: 1}))
		}})
		if !errors.Is(err, fs.ErrCrossDevice) {
			t.Fatalf("the border has not stopped the script: %v", err)
		}
		must.Get(b.process("").Promote(t.Context(), b.link))
		b.want("", a.list("", "/"))
	})
}
