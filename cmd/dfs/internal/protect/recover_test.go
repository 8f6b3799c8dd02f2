package protect

import (
	"strings"
	"testing"
	"time"

	"dfs/fs"
)

func TestRecoveryPlan_NamesTheNodeThatKnowsMost(t *testing.T) {
	member := func(id fs.NodeID, voter bool, r *fs.RaftStatus) survivor {
		if r != nil && r.Node == "" {
			r.Node = id
		}
		return survivor{fs.NodeStatus{NodeInfo: fs.NodeInfo{ID: id, Addr: string(id) + ":7400"}, Voter: voter,
			Member: true, Metadata: true}, r}
	}
	empty := member("b", true, &fs.RaftStatus{})
	empty.VoteLost = true
	stopped := time.Now().Add(-73 * time.Hour)
	for name, c := range map[string]struct {
		members []survivor
		want    string
	}{
		"a learner knows more than the last voter": {[]survivor{member("a", true, nil), member("b", true, nil),
			member("c", true, &fs.RaftStatus{LastTerm: 5, Last: 90}),
			member("d", false, &fs.RaftStatus{LastTerm: 5, Last: 91})}, "continue from node d"},
		"the term counts more than the index": {[]survivor{member("a", true, nil), member("b", true, nil), member("c", true, nil),
			member("d", true, &fs.RaftStatus{LastTerm: 5, Last: 90}),
			member("e", true, &fs.RaftStatus{LastTerm: 4, Last: 99})}, "continue from node d"},
		"a node was started again with an empty disk": {[]survivor{member("a", true, nil), empty,
			member("c", true, &fs.RaftStatus{LastTerm: 5, Last: 90})},
			"missing: a, b (has lost its metadata).\n"},
		"another node answers for a learner that has got nothing yet": {[]survivor{member("a", true, nil),
			member("b", false, &fs.RaftStatus{Node: "c", LastTerm: 5, Last: 90}),
			member("c", true, &fs.RaftStatus{LastTerm: 5, Last: 90}), member("d", true, nil)}, "continue from node c"},
		"a node that was off for long": {[]survivor{member("a", true, nil), member("b", true, nil),
			member("c", true, &fs.RaftStatus{Last: 90, ContactMillis: -1, LastTime: fs.TimeOf(stopped)})},
			"all changes since " + stopped.Format(time.DateTime)},
		"a node that has heard the leader, but lags": {[]survivor{member("a", true, nil), member("b", true, nil),
			member("c", true, &fs.RaftStatus{Last: 90, ContactMillis: 2000, LastTime: fs.TimeOf(stopped)})}, "(3 days ago)"},
		"a node that does not tell the time": {[]survivor{member("a", true, nil), member("b", true, nil),
			member("c", true, &fs.RaftStatus{Last: 90})},
			"all changes since an unknown time"},
		"the majority needs a copy": {[]survivor{member("a", true, nil),
			member("b", true, &fs.RaftStatus{Last: 80, Restored: true}),
			member("c", true, &fs.RaftStatus{Last: 90})}, "continue from node c"},
		"all are copies": {[]survivor{member("a", true, &fs.RaftStatus{Restored: true}),
			member("b", true, &fs.RaftStatus{Restored: true})}, "nothing to recover"},
		"there is a majority": {[]survivor{member("a", true, nil), member("b", true, &fs.RaftStatus{}),
			member("c", true, &fs.RaftStatus{})}, "nothing to recover"},
		"nobody answers": {[]survivor{member("a", true, nil)}, "No member answers"},
	} {
		if got := planRecovery(c.members).text; !strings.Contains(got, c.want) {
			t.Errorf("%s: want %q in\n%s", name, c.want, got)
		}
	}
}
