package machine

import (
	"slices"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

func (c *env) putDocument(d fs.Document) error {
	known := []fs.DocumentName{fs.DocumentReceivers, fs.DocumentMessages, fs.DocumentSpace}
	switch {
	case c.n.Level < record.LevelAlerts:
		return record.Refuse(fs.ErrNotSupported)
	case !slices.Contains(known, d.Name):
		return record.Refuse(fs.ErrInvalid)
	case len(d.Content) > fs.DocumentBytesMax:
		return record.Refuse(fs.ErrTooLarge)
	}
	switch old, err := record.ReadDocument(c.KV, d.Name); {
	case err != nil:
		return err
	case old.Version == d.Version+1 && old.Content == d.Content: // the call is repeated
		return nil
	case old.Version != d.Version:
		return record.Refuse(fs.ErrStale)
	}
	return c.Put(record.DocumentKey(d.Name), &record.Document{Version: d.Version + 1, Content: d.Content})
}
