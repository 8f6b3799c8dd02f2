package fs_test

import (
	"testing"
	"time"

	"pgregory.net/rapid"

	"dfs/fs"
	"dfs/test/dice"
)

// The state machine joins the policies of files in any order, and some of them more than once.
func TestPolicyJoin_DependsOnNeitherOrderNorRepetition(t *testing.T) {
	class := rapid.SampledFrom([]string{"", fs.PolicyAny, fs.ClassSSD, fs.ClassHDD, "a", "b"})
	draw := func(t *rapid.T, name string) fs.Policy {
		return fs.Policy{Replicas: rapid.IntRange(0, fs.PolicyReplicasMax).Draw(t, name),
			Code:      rapid.SampledFrom([]string{"", "off", "2+1", "4+2"}).Draw(t, name),
			Placement: rapid.SampledFrom([]string{"", "a", "b", "a,b", "b,c"}).Draw(t, name),
			Compress:  rapid.SampledFrom([]string{"", "on", "off"}).Draw(t, name),
			Class:     class.Draw(t, name), OldClass: class.Draw(t, name),
			OldAfter: time.Duration(rapid.IntRange(0, 2).Draw(t, name)) * time.Hour}.Resolved()
	}
	dice.Check(t, func(t *rapid.T) {
		a, b, c, n := draw(t, "a"), draw(t, "b"), draw(t, "c"), rapid.IntRange(1, fs.PolicyReplicasMax).Draw(t, "replicas")
		ab := a.Join(b, n)
		if ab != b.Join(a, n) || ab != ab.Join(a, n) || ab != ab.Join(b, n) || ab.Join(c, n) != a.Join(b.Join(c, n), n) {
			t.Fatalf("%+v and %+v give %+v or %+v", a, b, ab, b.Join(a, n))
		}
		if err := ab.Validate(); err != nil {
			t.Fatalf("%+v and %+v give %+v: %v", a, b, ab, err)
		}
	})
}

func TestSharedBlob_StaysOnTheFasterClassAsLongAsOneFileWants(t *testing.T) {
	ages := fs.Policy{Class: fs.ClassSSD, OldAfter: time.Hour, OldClass: fs.ClassHDD}
	for other, want := range map[fs.Policy]string{{}: fs.ClassHDD, {Class: fs.ClassHDD}: fs.ClassHDD, {Class: fs.ClassSSD}: fs.ClassSSD} {
		if j := ages.Join(other, 3); j.ClassOf(false) != fs.ClassSSD || j.ClassOf(true) != want {
			t.Errorf("with %+v: %+v", other, j)
		}
	}
}
