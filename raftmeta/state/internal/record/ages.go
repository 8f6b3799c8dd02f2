package record

import (
	"encoding/binary"
	"slices"
	"time"

	"dfs/fs"
	"dfs/fs/wire"
)

// AgeStepMax is the most that Ages.Clock advances from one mark to the next. So a leader's wrong date
// makes data at most this much older.
const AgeStepMax = 24 * time.Hour

// Ages tells how old log entries are, and so the blobs that they have added. See DESIGN.md, "Classes and
// ages".
type Ages struct {
	Clock time.Duration // since the cluster was formed, at the last mark
	Time  fs.Time       // by the leader's clock, at the last mark
	Marks []AgeMark     // both fields rise
}

// AgeMark says that the entries up to Index existed at Clock.
type AgeMark struct {
	Index uint64
	Clock time.Duration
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
func (r *Ages) ClockAt(now fs.Time) time.Duration {
	return r.Clock + min(max(time.Duration(now-r.Time), 0), AgeStepMax)
}

// Older returns the newest entry that is known to have an age at a time; 0: none is.
func (r *Ages) Older(age time.Duration, now fs.Time) uint64 {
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
func YoungKey(oldAfter time.Duration, index uint64, id fs.BlobID) []byte {
	key := binary.BigEndian.AppendUint64(key2(KeyYoung, uint64(oldAfter), index), uint64(id.Session))
	return binary.BigEndian.AppendUint64(key, id.Counter)
}

// YoungBlobID decodes the blob id in a YoungKey.
func YoungBlobID(key []byte) (fs.BlobID, error) { return KeyBlobID(key[min(len(key), 16):]) }
