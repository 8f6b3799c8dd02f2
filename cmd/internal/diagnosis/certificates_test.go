package diagnosis

import (
	"strings"
	"testing"

	"dfs/fs"
)

func TestCertificateOfAClient_IsOneFindingWhicheverNodesSeeIt(t *testing.T) {
	x := healthy("a", "b", "c")
	for _, n := range x.Nodes[1:] {
		n.Status.EndingCertificates = []fs.EndingCertificate{{Name: "laptop", Role: "mount", End: x.Status.Time + 1}}
	}
	if list := x.Judge(); len(list) != 1 || list[0].Name != "client-certificate-ends" || list[0].Subject != "mount laptop" {
		t.Error(list)
	}
}

func TestAuthority_EndsUntilAllNodesHaveTheExtendedOne(t *testing.T) {
	x := healthy("a", "b", "old")
	for _, n := range x.Nodes[:2] {
		n.Status.AuthorityEnd = x.Status.Time + fs.Time(authorityLeftMin)
	}
	if list := x.Judge(); len(list) > 0 {
		t.Error(list)
	}
	x.Nodes[1].Status.AuthorityEnd--
	if list := x.Judge(); len(list) != 1 || list[0].Name != "authority-ends" || !strings.Contains(list[0].Cause, "node b") {
		t.Error(list)
	}
}
