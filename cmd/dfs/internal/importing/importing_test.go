package importing

import (
	"encoding/binary"
	"io"
	"testing"

	"dfs/fs"
	"dfs/fs/treecopy"
)

func TestExclude_MatchesAsTheManualSays(t *testing.T) {
	for _, c := range []struct {
		pattern, path string
		isDir, want   bool
	}{
		{"*.tmp", "a/b/c.tmp", false, true}, {"*.tmp", ".hidden.tmp", false, true}, {"*.tmp", "a.tmp/b", false, false},
		{"cache/", "a/cache", true, true}, {"cache/", "a/cache", false, false}, {"cache", "a/mycache", true, false},
		{"a/b", "x/a/b", false, true}, {"a/b", "b", false, false}, {"a*b", "a/b", false, false},
		{"/a/b", "a/b", false, true}, {"/a/b", "x/a/b", false, false}, {"./a", "a", true, true}, {"./a", "x/a", true, false},
		{"[!a]", "b", false, true}, {"[!a]", "a", false, false}, {"a,b", "a,b", false, true}, {`\[1]`, "[1]", false, true},
		{"not-utf8-*", "not-utf8-\xff", false, true},
	} {
		var all patterns
		if err := all.Set(c.pattern); err != nil || all.match(c.path, c.isDir) != c.want {
			t.Errorf("%+v: %v", c, err)
		}
	}
	for _, bad := range []string{"", "/", ".", "../x", "[a", "a/**/b"} {
		if new(patterns).Set(bad) == nil {
			t.Errorf("%q is accepted", bad)
		}
	}
}

func encodeACL(entries ...nfs4Entry) []byte {
	b := binary.BigEndian.AppendUint32(nil, uint32(len(entries)))
	for _, e := range entries {
		b, _ = binary.Append(b, binary.BigEndian, []uint32{e.kind, e.flags, e.mask, uint32(len(e.who))})
		b = append(append(b, e.who...), make([]byte, -len(e.who)&3)...)
	}
	return b
}

func TestLostACL_GivesNobodyMoreAccess(t *testing.T) {
	const r, w, x = 0x1, 0x2, 0x20
	allow := func(who string, mask uint32) nfs4Entry { return nfs4Entry{nfs4Allow, 0, mask, who} }
	deny := func(who string, mask uint32) nfs4Entry { return nfs4Entry{nfs4Deny, 0, mask, who} }
	for name, c := range map[string]struct {
		acl  []byte
		want uint32
	}{
		"like the mode":        {encodeACL(allow("OWNER@", r|w|x), allow("GROUP@", r|w|x), allow("EVERYONE@", r|x)), 0o2775},
		"the mode has a mask":  {encodeACL(allow("ann", r|w|x), allow("GROUP@", r|x)), 0o2750},
		"one user is barred":   {encodeACL(deny("bob@x", r|w), allow("GROUP@", r|w|x), allow("EVERYONE@", r|x)), 0o2711},
		"barred too late":      {encodeACL(allow("EVERYONE@", r|x), deny("bob", r)), 0o2755},
		"only for new entries": {encodeACL(nfs4Entry{nfs4Deny, nfs4InheritOnly, r, "bob"}, allow("EVERYONE@", r|x)), 0o2755},
		"cut short":            {encodeACL(allow("EVERYONE@", r|x))[:22], 0o2700},
		"a huge count":         {[]byte{255, 255, 255, 255}, 0o2700},
	} {
		s, e := &source{report: newReport(io.Discard, "/")}, &treecopy.Entry{}
		e.Attr = fs.Attr{Type: fs.TypeDir, Mode: 0o2775}
		s.dropACL(e, xattrNFS4ACL, c.acl)
		if isNamed := s.report.Adapted == 1; e.Attr.Mode != c.want || isNamed != (c.want != 0o2775) {
			t.Errorf("%s: the mode is %o, want %o; %d notes", name, e.Attr.Mode, c.want, s.report.Adapted)
		}
	}
}

// Targets keep the signature, so it must never change.
func TestSignature_DependsOnTheMachineAndBothPaths(t *testing.T) {
	whole := signatureOf("old", "/srv/old", "/data")
	if whole != 547157821 || signatureOf("old", "/srv/old/mail", "/data/mail") != whole {
		t.Errorf("the signature is %d", whole)
	}
	for _, other := range [][3]string{{"new", "/srv/old", "/data"}, {"old", "/srv/b", "/data"}, {"old", "/srv/old", "/"}} {
		if signatureOf(other[0], other[1], other[2]) == whole {
			t.Errorf("%q has the same signature", other)
		}
	}
}
