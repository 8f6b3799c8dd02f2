package fs_test

import (
	"testing"

	"pgregory.net/rapid"

	"dfs/fs"
	"dfs/test/dice"
)

// The state machine joins the policies of files in any order, and some of them more than once.
func TestPolicyJoin_DependsOnNeitherOrderNorRepetition(t *testing.T) {
	draw := func(t *rapid.T, name string) fs.Policy {
		return fs.Policy{Replicas: rapid.IntRange(0, fs.PolicyReplicasMax).Draw(t, name),
			Code:      rapid.SampledFrom([]string{"", "off", "2+1", "4+2"}).Draw(t, name),
			Placement: rapid.SampledFrom([]string{"", "a", "b", "a,b", "b,c"}).Draw(t, name),
			Compress:  rapid.SampledFrom([]string{"", "on", "off"}).Draw(t, name)}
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
