package record

import (
	"encoding/binary"
	"math"

	"dfs/fs"
	"dfs/fs/wire"
	"dfs/raftmeta/command"
)

// UncodedIndex describes the index of uncoded blobs. The zero value means that there is no index.
// See DESIGN.md, "The index of uncoded blobs".
type UncodedIndex struct {
	BytesMin int       // shorter blobs have no key
	Past     fs.BlobID // blobs with higher ids may lack their keys, unless Complete is set
	Complete bool
}

func (r *UncodedIndex) wire(c *wire.Coder) {
	wire.Int(c, &r.BytesMin)
	command.WireBlobID(c, &r.Past)
	c.Bool(&r.Complete)
}

// Takes reports whether the index is for blobs of a length.
func (r *UncodedIndex) Takes(length int) bool { return r.BytesMin > 0 && length >= r.BytesMin }

// CodeSource says who chooses the erasure code of a blob.
type CodeSource byte

const (
	CodeOfPolicy CodeSource = iota
	CodeOfLeader            // its option --code
)

// UncodedKey returns the key of a blob in the index of uncoded blobs, if the index takes its length.
// It returns nil if the blob is coded, must not be coded, or is less than three quarters in use.
func UncodedKey(b *BlobRecord) []byte {
	if b.InStripe() || b.LiveBytes == 0 || b.LiveBytes < uint64(b.Length)/4*3 || b.Policy.Code == fs.PolicyOff ||
		b.Policy.Code == "" && b.Policy.Replicas == 1 {
		return nil
	}
	source, due := CodeOfPolicy, b.Index
	if b.Policy.Code == "" {
		source = CodeOfLeader
	}
	if b.Old {
		due = 0
	} else if b.Policy.OldAfter > 0 {
		due = math.MaxUint64
	}
	key := binary.BigEndian.AppendUint64(UncodedPrefix(source, due), uint64(b.ID.Session))
	return binary.BigEndian.AppendUint64(key, b.ID.Counter)
}

// UncodedPrefix begins the keys of the blobs that are due when a log entry is old enough.
func UncodedPrefix(source CodeSource, due uint64) []byte {
	return binary.BigEndian.AppendUint64(append(make([]byte, 0, 26), KeyUncoded, byte(source)), due)
}

// UncodedBlobID decodes the blob id in an UncodedKey.
func UncodedBlobID(key []byte) (fs.BlobID, error) { return KeyBlobID(key[min(len(key), 9):]) }
