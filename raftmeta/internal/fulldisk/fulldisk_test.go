package fulldisk

import (
	"strings"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/space"
)

// members returns the members a, b, c and so on. The first one leads.
func members(kinds string) (ms Members) {
	for i, kind := range strings.Fields(kinds) {
		m := Member{Leader: i == 0, Voter: true, Tells: true, Answers: true}
		m.Node, m.Bytes = fs.NodeID(rune('a'+i)), 1<<30
		switch kind {
		case "tight":
			m.Bytes = 2 * space.Accepted
		case "full":
			m.Bytes, m.Full = space.Accepted/2, true
		case "empty":
			m.Bytes, m.Full = 0, true
		case "behind":
			m.Behind = 2 << 30
		case "old":
			m.Bytes, m.Tells = 0, false
		case "dead":
			m.Bytes, m.Tells, m.Answers = 0, false, false
		case "learner":
			m.Voter = false
		case "empty-learner":
			m.Bytes, m.Full, m.Voter = 0, true, false
		}
		ms = append(ms, m)
	}
	return ms
}

func TestMembers_AMajorityWithTheLeaderMustHaveSpace(t *testing.T) {
	for _, c := range []struct{ kinds, limiting, spare, successor string }{
		{"empty", "a", "", ""},
		{"ok empty", "ab", "", ""},
		{"ok ok empty", "ab", "c", ""},
		{"ok ok behind", "ab", "bc", ""},
		{"ok old empty", "a", "c", ""},
		{"ok dead empty", "ac", "", ""},
		{"ok full empty", "ab", "c", ""}, // b still takes the data that mounts have accepted
		{"ok empty empty", "ab", "", ""},
		{"ok empty empty learner", "abd", "", ""},
		{"ok ok ok empty-learner", "abc", "bcd", "b"},
		{"empty empty empty", "ab", "", ""},
		{"empty tight ok", "abc", "", "c"},
		{"full tight tight", "abc", "bc", ""},
		{"empty ok empty", "ab", "", ""},
		{"empty empty ok ok ok", "acde", "b", "c"},
	} {
		ms, limiting, spare := members(c.kinds), "", ""
		for _, m := range ms.Limiting() {
			limiting += string(m.Node)
		}
		for _, m := range ms[1:] {
			if ms.CanSpare(m.Node) {
				spare += string(m.Node)
			}
		}
		var bySpace []fs.NodeID
		for _, m := range ms.followers() {
			bySpace = append(bySpace, m.Node)
		}
		if next := string(ms.FirstWithRoom(bySpace)); limiting != c.limiting || spare != c.spare || next != c.successor {
			t.Errorf("%+v: got limiting %q, spare %q, successor %q", c, limiting, spare, next)
		}
	}
}
