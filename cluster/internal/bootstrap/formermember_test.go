package bootstrap

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"dfs/cluster/internal/gossip"
	"dfs/fs"
)

// loneView is the View of a candidate that sees no other node.
type loneView struct{ self gossip.Member }

func (v loneView) Details() []gossip.Member { return []gossip.Member{v.self} }
func (v loneView) Changed() <-chan struct{} { return nil }
func (v loneView) SeenCluster() string      { return "" }

// The first node of a cluster may have no --join addresses. After losing its disk it must not found
// a second cluster.
func TestBootstrap_AFormerMemberFoundsNoCluster(t *testing.T) {
	for _, former := range []bool{false, true} {
		dir := t.TempDir()
		synctest.Test(t, func(t *testing.T) {
			founded := false
			b, err := New(Config{Node: "a", Addr: "h:1", Expect: 1, Dir: dir, FormerMember: func() bool { return former },
				View:        loneView{gossip.Member{NodeInfo: fs.NodeInfo{ID: "a", Addr: "h:1", State: fs.NodeAlive}, Expect: 1}},
				FormCluster: func(context.Context, *Proposal) error { founded = true; return nil }})
			if err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			_, err = b.Run(ctx)
			if founded == former || former && (!errors.Is(err, context.DeadlineExceeded) ||
				!strings.Contains(b.Status(), "has lost its data")) {
				t.Errorf("an existing cluster calls the node: %v; it founded a cluster: %v, %v, %s", former,
					founded, err, b.Status())
			}
		})
	}
}
