package mount

import (
	"context"
	"testing"
	"testing/synctest"

	"dfs/fs"
)

// After a power cut, a node may see the leader before it has applied its log again.
func TestFindCluster_WaitsUntilTheNodeKnowsTheConfiguration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		replies := []fs.Status{{}, {Cluster: "c"}, {Cluster: "c", Quorum: true}, {Cluster: "c", Quorum: true, Replicas: 3}}
		got, err := findCluster(t.Context(), []string{"a:1"}, func(context.Context) (*fs.Status, error) {
			next := replies[0]
			replies = replies[1:]
			return &next, nil
		})
		if err != nil || got.Replicas != 3 {
			t.Errorf("%+v, %v", got, err)
		}
	})
}
