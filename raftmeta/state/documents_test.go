package state_test

import (
	"bytes"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

func TestDocument_ChangesOnlyFromItsVersionAndIsInNoBackup(t *testing.T) {
	c := newCluster(t)
	c.do(&command.RaiseLevel{Level: state.LevelAlerts})
	for _, step := range []struct {
		version uint64
		content fs.Secret
		want    fs.Code
	}{{0, "first", 0}, {0, "first", 0}, {0, "other", fs.CodeStale}, {1, "hidden", 0}} {
		put := &command.PutDocument{Document: fs.Document{Name: fs.DocumentReceivers, Version: step.version, Content: step.content}}
		if got := c.send(put).Err; got != step.want {
			t.Errorf("from version %d to %s: %v", step.version, string(step.content), got)
		}
	}
	if d := must.Get(c.view().Document(fs.DocumentReceivers)); d.Version != 2 || d.Content != "hidden" {
		t.Errorf("%+v", d)
	}
	must.Succeed(t, c.view().EachBackupRecord("", t.Context().Err, func(key, value []byte) error {
		if bytes.Contains(value, []byte("hidden")) {
			t.Errorf("a backup has %q", key)
		}
		return nil
	}))
}
