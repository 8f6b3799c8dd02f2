package access

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/test/must"
)

func TestAccounts_KnowANewSecretAtOnce_AndAskSeldomForWrongOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var list []fs.Account
		questions := 0
		a := NewAccounts(func(context.Context) ([]fs.Account, error) {
			questions++
			return list, nil
		})
		must.Get(a.Secret(t.Context(), "bob"))
		for _, name := range []string{"", "bob"} {
			time.Sleep(time.Millisecond)
			secret := "secret of " + name
			list = []fs.Account{{Name: "bob", Secret: fs.Secret(secret), UID: 54321, GID: 54321}}
			if must.Get(a.findSecret(t.Context(), name, secret)) == nil {
				t.Errorf("the new secret is refused with the name %q", name)
			}
		}

		questions = 0
		var guesses sync.WaitGroup
		for range 1000 {
			time.Sleep(time.Millisecond)
			guesses.Go(func() {
				if found, err := a.findSecret(t.Context(), "bob", "guess"); found != nil || err != nil {
					t.Errorf("a guess gets %v, %v", found, err)
				}
			})
		}
		if guesses.Wait(); questions > 11 {
			t.Errorf("the guesses of one second have caused %d questions", questions)
		}
	})
}
