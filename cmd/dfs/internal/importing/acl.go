package importing

import (
	"encoding/binary"
	"fmt"
	"slices"

	"dfs/fs"
	"dfs/fs/treecopy"
)

const xattrNFS4ACL = "system.nfs4_acl"

// isOtherACL reports whether an extended attribute is a kind of ACL that dfs does not have.
func isOtherACL(name string) bool {
	return slices.Contains([]string{xattrNFS4ACL, "system.nfs4_acl_xdr", "system.richacl", "system.cifs_acl"}, name)
}

// dropACL narrows the mode of an entry that loses an ACL, so that nobody gains access. If it cannot
// read the ACL, only the owner keeps access.
func (s *source) dropACL(e *treecopy.Entry, name string, value []byte) {
	if e.Attr.Type == fs.TypeSymlink {
		return
	}
	allowed := uint32(0)
	if entries, isValid := parseNFS4ACL(value); isValid && name == xattrNFS4ACL {
		if !slices.ContainsFunc(entries, nfs4Entry.isNamed) { // the mode says the same
			return
		}
		allowed = leastRights(entries, "GROUP@")<<3 | leastRights(entries, "EVERYONE@")
	}
	e.Attr.Mode &^= 0o077 &^ allowed
	s.report.note(e, fmt.Sprintf("loses its ACL (%s), and gets the mode %04o, with which nobody gains access",
		name, e.Attr.Mode))
}

// nfs4Entry is an entry of an ACL; see RFC 7530, section 6.2.1.
type nfs4Entry struct {
	kind, flags, mask uint32
	who               string
}

const (
	nfs4Allow       = 0
	nfs4Deny        = 1
	nfs4InheritOnly = 8
)

func (e nfs4Entry) isNamed() bool {
	return e.who != "OWNER@" && e.who != "GROUP@" && e.who != "EVERYONE@"
}

// rights returns the entry's mask as three bits of a mode.
func (e nfs4Entry) rights() uint32 {
	const readData, writeData, execute = 0x1, 0x2, 0x20
	return e.mask&readData<<2 | e.mask&writeData | e.mask&execute>>5
}

// parseNFS4ACL decodes the XDR in which Linux shows an ACL.
func parseNFS4ACL(value []byte) (entries []nfs4Entry, isValid bool) {
	if len(value) < 4 {
		return nil, false
	}
	count, rest := binary.BigEndian.Uint32(value), value[4:]
	for range count {
		var head [4]uint32 // the last is the length of who, which is padded to a multiple of four
		n, err := binary.Decode(rest, binary.BigEndian, head[:])
		end := uint64(n) + (uint64(head[3])+3)&^3
		if err != nil || end > uint64(len(rest)) {
			return nil, false
		}
		entries = append(entries, nfs4Entry{head[0], head[1], head[2], string(rest[n:][:head[3]])})
		rest = rest[end:]
	}
	return entries, len(rest) == 0
}

// leastRights returns the rights that each user of a class has, whichever named entries also apply
// to that user. For each right, the first entry that mentions it decides.
func leastRights(entries []nfs4Entry, class string) (allowed uint32) {
	denied := uint32(0)
	for _, e := range entries {
		isForClass := e.who == class || e.who == "EVERYONE@"
		switch {
		case e.flags&nfs4InheritOnly != 0:
		case e.kind == nfs4Allow && isForClass:
			allowed |= e.rights() &^ denied
		case e.kind == nfs4Deny && (isForClass || e.isNamed()):
			denied |= e.rights()
		}
	}
	return allowed
}
