package record

import (
	"cmp"
	"encoding/binary"
)

// The rules of POSIX ACLs, as Linux implements them (fs/posix_acl.c). acl(5) explains the terms.

// An ACL is stored in the kernel's own format (linux/posix_acl_xattr.h): a version, then tag,
// permissions and id of each entry, all little-endian.
const (
	aclVersion   = 2
	aclHeader    = 4 // bytes
	aclEntrySize = 8
	// The kernel accepts no longer ACL from FUSE. It would deny access to everybody for whom it had
	// to consult such an ACL.
	ACLMax = 4096
)

// The tags of ACL entries, and the id of entries that belong to no particular user or group.
const (
	ACLUserObj  = 0x01
	ACLUser     = 0x02
	ACLGroupObj = 0x04
	ACLGroup    = 0x08
	ACLMask     = 0x10
	ACLOther    = 0x20

	ACLNobody = 0xffffffff
)

const PermAll = 0o7 // all permissions of one class of users

// aclEntry holds the permissions of one class of users.
type aclEntry struct {
	Tag, Perm uint16
	ID        uint32 // of the user or the group
}

// ACL is a valid list of entries; see ParseACL.
type ACL []aclEntry

// ParseACL decodes a stored ACL. It returns nil if the ACL has no entries, and !ok if the ACL is
// malformed or invalid.
func ParseACL(value []byte) (a ACL, ok bool) {
	if len(value) < aclHeader || (len(value)-aclHeader)%aclEntrySize != 0 || binary.LittleEndian.Uint32(value) != aclVersion {
		return nil, false
	}
	for at := aclHeader; at < len(value); at += aclEntrySize {
		e := value[at:]
		a = append(a, aclEntry{binary.LittleEndian.Uint16(e), binary.LittleEndian.Uint16(e[2:]),
			binary.LittleEndian.Uint32(e[4:])})
	}
	return a, len(a) == 0 || a.valid()
}

// valid reports whether the ACL has its required entries in this order: owner, named users, owning
// group, named groups, mask, others. Owner, owning group and others must appear exactly once. The
// mask may appear once, and must do so if there are named users or groups.
func (a ACL) valid() bool {
	last, named, counts := uint16(0), false, map[uint16]int{}
	for _, e := range a {
		byID := e.Tag == ACLUser || e.Tag == ACLGroup
		if e.Tag < last || e.Perm&^PermAll != 0 || byID && e.ID == ACLNobody {
			return false
		}
		last, named = e.Tag, named || byID
		counts[e.Tag]++
	}
	for tag, n := range counts {
		switch tag {
		case ACLUser, ACLGroup:
		case ACLUserObj, ACLGroupObj, ACLMask, ACLOther:
			if n > 1 {
				return false
			}
		default:
			return false
		}
	}
	return counts[ACLUserObj] == 1 && counts[ACLGroupObj] == 1 && counts[ACLOther] == 1 && (counts[ACLMask] == 1 || !named)
}

func (a ACL) Encode() []byte {
	b := binary.LittleEndian.AppendUint32(make([]byte, 0, aclHeader+len(a)*aclEntrySize), aclVersion)
	for _, e := range a {
		b = binary.LittleEndian.AppendUint16(b, e.Tag)
		b = binary.LittleEndian.AppendUint16(b, e.Perm)
		b = binary.LittleEndian.AppendUint32(b, e.ID)
	}
	return b
}

// Of returns the entry with a tag that can appear only once, or nil.
func (a ACL) Of(tag uint16) *aclEntry {
	for n := range a {
		if a[n].Tag == tag {
			return &a[n]
		}
	}
	return nil
}

// group returns the entry that the mode's group bits stand for: the mask if there is one, else the
// owning group.
func (a ACL) group() *aclEntry { return cmp.Or(a.Of(ACLMask), a.Of(ACLGroupObj)) }

// Mode returns the permission bits that correspond to the ACL.
func (a ACL) Mode() uint32 {
	return uint32(a.Of(ACLUserObj).Perm)<<6 | uint32(a.group().Perm)<<3 | uint32(a.Of(ACLOther).Perm)
}

// Minimal reports whether the ACL only repeats the mode's permission bits.
func (a ACL) Minimal() bool { return len(a) == 3 }

// Chmod changes the ACL to agree with the permission bits of mode.
func (a ACL) Chmod(mode uint32) {
	a.Of(ACLUserObj).Perm = uint16(mode >> 6 & PermAll)
	a.group().Perm = uint16(mode >> 3 & PermAll)
	a.Of(ACLOther).Perm = uint16(mode & PermAll)
}

// Restrict removes permissions from an inherited ACL that are not in mode, which is the mode given
// to open(2) or mkdir(2).
func (a ACL) Restrict(mode uint32) { a.Chmod(a.Mode() & mode) }
