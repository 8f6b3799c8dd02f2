package record

import (
	"encoding/binary"
	"slices"

	"dfs/fs"
	"dfs/fs/wire"
)

// AgeStepMax is the most that Ages.Clock advances from one mark to the next. So a leader's wrong date
// makes data at most this much older.
const AgeStepMax fs.Age = 24 * 3600e9

// Ages tells how old log entries are, and so the blobs that they have added. See DESIGN.md, "Classes and
// ages".
type Ages struct {
	Clock fs.Age    // since the cluster was formed, at the last mark
	Time  fs.Time   // by the leader's clock, at the last mark
	Marks []AgeMark // both fields rise
}

// AgeMark says that the entries up to Index existed at Clock.
type AgeMark struct {
	Index uint64
	Clock fs.Age
}

func (r *Ages) wire(c *wire.Coder) {
	wire.Int(c, &r.Clock)
	wire.Int(c, &r.Time)
	wire.Slice(c, &r.Marks, func(c *wire.Coder, m *AgeMark) {
		c.Uint64(&m.Index)
		wire.Int(c, &m.Clock)
	})
}

// ClockAt returns the value that a mark at a time would give to Clock.
func (r *Ages) ClockAt(now fs.Time) fs.Age {
	return r.Clock + min(max(fs.Age(now-r.Time), 0), AgeStepMax)
}

// Older returns the newest entry that is known to have an age at a time; 0: none is.
func (r *Ages) Older(age fs.Age, now fs.Time) uint64 {
	for _, m := range slices.Backward(r.Marks) {
		if r.ClockAt(now)-m.Clock >= age {
			return m.Index
		}
	}
	return 0
}

// YoungKey returns the key that lists a blob until it is old, or nil if it needs none.
func (r *BlobRecord) YoungKey() []byte {
	if r.Policy.OldAfter == 0 || r.Old || r.LiveBytes == 0 {
		return nil
	}
	return YoungKey(r.Policy.OldAfter, r.Index, r.ID)
}

// YoungKey sorts the blobs with one Policy.OldAfter by age, the oldest first.
func YoungKey(oldAfter fs.Age, index uint64, id fs.BlobID) []byte {
	key := binary.BigEndian.AppendUint64(key2(KeyYoung, uint64(oldAfter), index), uint64(id.Session))
	return binary.BigEndian.AppendUint64(key, id.Counter)
}

// YoungBlobID decodes the blob id in a YoungKey.
func YoungBlobID(key []byte) (fs.BlobID, error) { return KeyBlobID(key[min(len(key), 16):]) }
