package mirror

import (
	"errors"
	"testing"

	"dfs/fs"
	"dfs/test/must"
)

func TestReservedName_IsReportedAndRenamedAfterAPromotion(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		a.mkdir(a.mkdir(fs.RootIno, "p"), fs.StatusDir)
		must.Get(b.follow(a, "/p"))
		if err := b.link.CheckCovered(t.Context()); !errors.Is(err, ErrCovered) {
			t.Errorf("%v, want %v", err, ErrCovered)
		}
		must.Get(b.process("").Promote(t.Context(), b.link))
		for _, want := range []bool{true, false} {
			if renamed := must.Get(b.process("").Uncover(t.Context(), b.link)); renamed != want {
				t.Errorf("renamed: %v", renamed)
			}
		}
	})
}
