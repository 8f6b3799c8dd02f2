package state

import (
	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// clusterView has the methods of View that read the cluster's own records, and not the tree.
type clusterView struct{ r Reader }

// Config returns the cluster's configuration, or false before Init.
func (v clusterView) Config() (Config, bool, error) {
	var config Config
	ok, err := record.Get(v.r, []byte(record.KeyConfig), &config)
	return config, ok, err
}

// Stats returns the counts that the state keeps up to date. They are zero before Init.
func (v clusterView) Stats() (Stats, error) {
	var n record.Counters
	_, err := record.ReadCounters(v.r, &n)
	return n.Stats, err
}

// MinReplicas returns how many replicas a new blob needs now: Config.MinReplicas, but at most the
// number of storing nodes.
func (v clusterView) MinReplicas() (int, error) {
	config, n, err := v.configAndCounters()
	return record.MinReplicas(&config, &n), err
}

// configAndCounters reads what record.FillDerived needs.
func (v clusterView) configAndCounters() (config Config, n record.Counters, err error) {
	if config, _, err = v.Config(); err == nil {
		_, err = record.ReadCounters(v.r, &n)
	}
	return config, n, err
}

// Session returns a live session.
func (v clusterView) Session(id fs.SessionID) (SessionRecord, bool, error) {
	s, err := record.ReadSession(v.r, id)
	if err != nil || s == nil {
		return SessionRecord{}, false, err
	}
	config, n, err := v.configAndCounters()
	if err != nil {
		return SessionRecord{}, false, err
	}
	record.FillDerived(s, &config, &n)
	return *s, true, nil
}

// Sessions returns the live sessions by id.
func (v clusterView) Sessions() ([]SessionRecord, error) {
	config, n, err := v.configAndCounters()
	if err != nil {
		return nil, err
	}
	var list []SessionRecord
	err = record.List(v.r, record.KeySession, nil, func(_ []byte, s *SessionRecord) bool {
		record.FillDerived(s, &config, &n)
		list = append(list, *s)
		return true
	})
	return list, err
}

// Level returns the feature level of the cluster; 0 before Init.
func (v clusterView) Level() (uint64, error) {
	var n record.Counters
	_, err := record.ReadCounters(v.r, &n)
	return n.Level, err
}
