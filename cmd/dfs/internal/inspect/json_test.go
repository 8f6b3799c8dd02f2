package inspect

import (
	"strings"
	"testing"

	"dfs/cmd/dfs/internal/output"
	"dfs/fs"
)

func TestJSON_HasNoNullsAndNamesStates(t *testing.T) {
	for name, c := range map[string]struct {
		v     any
		wants []string
	}{
		"a list": {[]fs.TxStatus(nil), []string{"[]"}},
		"a status": {&fs.Status{Nodes: []fs.NodeStatus{{NodeInfo: fs.NodeInfo{State: fs.NodeSuspect}}}},
			[]string{`"Sessions": []`, `"State": "suspect"`}},
		"within":   {[]fs.TxStatus{{}}, []string{`"Ops": []`, `"Blobs": []`}},
		"activity": {&activity{}, []string{`"Nodes": []`, `"Mounts": []`}},
	} {
		out := &strings.Builder{}
		if err := output.WriteJSON(out, c.v); err != nil {
			t.Fatal(err)
		}
		for _, want := range c.wants {
			if !strings.Contains(out.String(), want) || strings.Contains(out.String(), "null") {
				t.Errorf("%s lacks %s:\n%s", name, want, out)
			}
		}
	}
}
