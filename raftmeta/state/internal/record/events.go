package record

import (
	"encoding/binary"

	"dfs/fs"
	"dfs/fs/wire"
	"dfs/raftmeta/command"
)

// Event is one entry of the history of the cluster.
type Event struct{ fs.HistoryEntry }

func (r *Event) wire(c *wire.Coder) { command.WireHistoryEntry(c, &r.HistoryEntry) }

// EventKey returns the key of the Event with a number. The first one has the number 1.
func EventKey(number uint64) []byte { return binary.BigEndian.AppendUint64([]byte(KeyEvent), number) }

// Standing has what still matters of all Events so far.
type Standing struct {
	Last    uint64 // the number of the newest Event
	Entries fs.Standing
}

func (r *Standing) wire(c *wire.Coder) {
	c.Uint64(&r.Last)
	wire.Slice(c, (*[]fs.HistoryEntry)(&r.Entries), command.WireHistoryEntry)
}

// ReadStanding returns that record, which is zero at first.
func ReadStanding(r Reader) (s Standing, err error) {
	_, err = Get(r, []byte(KeyStanding), &s)
	return s, err
}

// ReadEvents returns the Events from a time on, in the order in which they were added.
func ReadEvents(r Reader, since fs.Time) (list []fs.HistoryEntry, err error) {
	err = Scan(r, EventKey(0), PrefixEnd([]byte(KeyEvent)), func(_, value []byte) (bool, error) {
		var e Event
		err := Decode(value, &e)
		if err == nil && e.Time >= since {
			list = append(list, e.HistoryEntry)
		}
		return err == nil, err
	})
	return list, err
}
