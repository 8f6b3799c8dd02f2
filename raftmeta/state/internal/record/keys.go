// Package record defines how the metadata is stored: the ordered map, its keys, the format of each
// value, and the feature levels. It reads records, also those of snapshots, and has no rules for
// changing them.
//
// Keys and formats are on disk. They must not change, and a new field gets a tag; see Value.
package record

import (
	"encoding/binary"

	"dfs/fs"
)

// The first byte of a key is its kind. All keys lie in [KeysFrom, KeysTo). A store may have keys of
// its own outside that range, which Digest and Check ignore.
const (
	KeyGlobal          = '!' // !accounting, !config, !counters, and the others below
	KeyUncoded         = 'U' // U<source of the code><due><session><counter>
	KeyYoung           = 'Y' // Y<age><index><session><counter>
	KeyXattr           = 'a' // a<ino><name>
	KeyBlob            = 'b' // b<session><counter>
	KeyCookie          = 'c' // c<dir><cookie>
	KeyUnderReplicated = 'd' // d<session><counter>
	KeyStripe          = 'e' // e<session><counter>
	KeyMisplaced       = 'f' // f<session><counter>
	KeyGarbage         = 'g' // g<session><counter>
	KeyParent          = 'p' // p<ino><dir>
	KeyHistory         = 'h' // h<snapshot><key>
	KeyInode           = 'i' // i<ino>
	KeyTrash           = 'j' // see trash.go
	KeyRevoked         = 'k' // k<name>
	KeyLogin           = 'l' // l<account>
	KeyNode            = 'm' // m<node>
	KeyName            = 'n' // n<dir><name>
	KeyOrphan          = 'o' // o<ino>
	KeyResult          = 'r' // r<session><seq>
	KeyCommitted       = 'R' // R<session><seq>
	KeySession         = 's' // s<session>
	KeyToken           = 't' // t<token>
	KeyTree            = 'q' // q<ino>
	KeyUser            = 'u' // u<uid>
	KeySnapshot        = 'v' // v<snapshot>
	KeyWalk            = 'w' // w<dir>
	KeyExtent          = 'x' // x<ino><end>
	KeyReplica         = 'y' // y<length of node><node><session><counter>
	KeyExtraCharge     = 'z' // z<ino>
	KeysFrom           = "!"
	KeysTo             = "{" // after 'z'
	KeyConfig          = "!config"
	KeyCounters        = "!counters"

	KeyAccounting   = "!accounting"
	KeyAges         = "!ages"
	KeyClasses      = "!classes"
	KeyBackupMarks  = "!marks"
	KeyCodedWaste   = "!codedwaste"
	KeyEvent        = "!event" // !event<number>
	KeyStanding     = "!standing"
	KeyExpiries     = "!expiries"
	KeyIndexing     = "!indexing"
	KeyBackups      = "!backups"
	KeyDocument     = "!document"    // !document<name>
	KeyCertificate  = "!certificate" // !certificate<id>
	KeyGateway      = "!gateway"     // !gateway<machine>
	KeyMirror       = "!mirror"
	KeyRateLimits   = "!ratelimits"
	KeyRepair       = "!repair"
	KeyLastRemoval  = "!lastremoval"
	KeyPolicies     = "!policies"
	KeyRecompressed = "!recompressed" // !recompressed<index>
	KeyRezoned      = "!rezoned"      // !rezoned<index>
	KeySchedule     = "!schedule"
	KeySkipped      = "!skipped" // !skipped<snapshot>
	KeySuspensions  = "!suspensions"
	KeyUncodedIndex = "!uncoded"
	KeyTail         = "!tail"      // !tail<ino>
	KeyUnscanned    = "!unscanned" // !unscanned<index><ino>
)

// Key1 and key2 append numbers in big-endian order, so that keys sort like the numbers.
func Key1(kind byte, a uint64) []byte {
	return binary.BigEndian.AppendUint64(append(make([]byte, 0, 9), kind), a)
}

func key2(kind byte, a, b uint64) []byte {
	k := append(make([]byte, 0, 17), kind)
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(k, a), b)
}

func keyString(kind byte, a uint64, s string) []byte {
	k := append(make([]byte, 0, 9+len(s)), kind)
	return append(binary.BigEndian.AppendUint64(k, a), s...)
}

func InodeKey(ino fs.Ino) []byte             { return Key1(KeyInode, uint64(ino)) }
func OrphanKey(ino fs.Ino) []byte            { return Key1(KeyOrphan, uint64(ino)) }
func NameKey(dir fs.Ino, name string) []byte { return keyString(KeyName, uint64(dir), name) }

func CookieKey(dir fs.Ino, cookie fs.Cookie) []byte {
	return key2(KeyCookie, uint64(dir), uint64(cookie))
}

func ParentKey(ino, dir fs.Ino) []byte        { return key2(KeyParent, uint64(ino), uint64(dir)) }
func XattrKey(ino fs.Ino, name string) []byte { return keyString(KeyXattr, uint64(ino), name) }

// ExtentKey contains the end of the extent, not its start. So the first extent that reaches beyond
// an offset is the next key after that offset, and no scan has to search backwards.
func ExtentKey(ino fs.Ino, end uint64) []byte { return key2(KeyExtent, uint64(ino), end) }

func BlobKey(kind byte, id fs.BlobID) []byte       { return key2(kind, uint64(id.Session), id.Counter) }
func SessionKey(id fs.SessionID) []byte            { return Key1(KeySession, uint64(id)) }
func ResultKey(id fs.SessionID, seq uint64) []byte { return key2(KeyResult, uint64(id), seq) }
func NodeKey(id fs.NodeID) []byte                  { return append([]byte{KeyNode}, id...) }
func TreeKey(root fs.Ino) []byte                   { return Key1(KeyTree, uint64(root)) }
func UserKey(uid uint32) []byte                    { return Key1(KeyUser, uint64(uid)) }
func WalkKey(dir fs.Ino) []byte                    { return Key1(KeyWalk, uint64(dir)) }
func SnapshotKey(id fs.SnapshotID) []byte          { return Key1(KeySnapshot, uint64(id)) }
func TokenKey(id string) []byte                    { return append([]byte{KeyToken}, id...) }
func LoginKey(account string) []byte               { return append([]byte{KeyLogin}, account...) }
func RevokedKey(name string) []byte                { return append([]byte{KeyRevoked}, name...) }

// PrefixEnd returns the first key after all keys that start with prefix. The first byte of prefix
// must be below 0xff.
func PrefixEnd(prefix []byte) []byte {
	end := append([]byte(nil), prefix...)
	for end[len(end)-1] == 0xff {
		end = end[:len(end)-1]
	}
	end[len(end)-1]++
	return end
}

func After(key []byte) []byte { return append(append(make([]byte, 0, len(key)+1), key...), 0) }

func KeyNumber(key []byte, at int) (uint64, error) {
	if len(key) < at+8 {
		return 0, Corrupt("key %x is too short", key)
	}
	return binary.BigEndian.Uint64(key[at:]), nil
}

// KeyBlobID decodes the blob id in a blob, garbage or under-replicated key.
func KeyBlobID(key []byte) (fs.BlobID, error) {
	s, err := KeyNumber(key, 1)
	if err != nil {
		return fs.BlobID{}, err
	}
	n, err := KeyNumber(key, 9)
	return fs.BlobID{Session: fs.SessionID(s), Counter: n}, err
}

func HistoryKey(s fs.SnapshotID, key []byte) []byte {
	return append(append(make([]byte, 0, 9+len(key)), Key1(KeyHistory, uint64(s))...), key...)
}

// SkippedKey says that no snapshot gets a number, because its slot was in use too recently.
func SkippedKey(s fs.SnapshotID) []byte {
	return binary.BigEndian.AppendUint64([]byte(KeySkipped), uint64(s))
}

// UnscannedKey says that a policy scan must visit an inode and all below it, because of a log entry.
func UnscannedKey(index uint64, ino fs.Ino) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64([]byte(KeyUnscanned), index), uint64(ino))
}

// TailKey says that an inode has a Tail.
func TailKey(ino fs.Ino) []byte { return binary.BigEndian.AppendUint64([]byte(KeyTail), uint64(ino)) }
