package record

import (
	"cmp"

	"dfs/fs"
	"dfs/fs/wire"
)

// LevelTrashShares adds Deleted.Share, and the keys of the kinds TrashOwned and TrashOwner.
const LevelTrashShares = 16

// ShareID names the share of the trash that a user has. It is one more than the uid, because 0 is for
// names that were deleted below LevelTrashShares.
type ShareID uint64

func ShareOf(uid uint32) ShareID { return ShareID(uid) + 1 }

func ShareKey(s ShareID) []byte { return TrashKey(TrashOwner, uint64(s)) }

func OwnedKey(s ShareID, due uint64, c fs.Cookie) []byte {
	return TrashKey(TrashOwned, uint64(s), due, uint64(c))
}

// Share is one user's part of Trash.Names and Trash.Bytes. The record exists while Names is not 0.
type Share struct{ Names, Bytes uint64 }

func (r *Share) wire(c *wire.Coder) {
	c.Uint64(&r.Names)
	c.Uint64(&r.Bytes)
}

// DecodeShare decodes a key of the kind TrashOwner, and its value.
func DecodeShare(key, value []byte) (ShareID, Share, error) {
	var s Share
	id, err := KeyNumber(key, 2)
	err = cmp.Or(err, Decode(value, &s))
	return ShareID(id), s, err
}
