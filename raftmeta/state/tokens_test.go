package state_test

import (
	"fmt"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

const tokenID = "0123456789abcdef"

func putToken(uses int, expires, now fs.Time) *command.PutToken {
	return &command.PutToken{Token: fs.JoinToken{ID: tokenID, Role: "node", Expires: expires, Uses: uses},
		Secret: fs.TokenHash{1}, Now: now}
}

func redeem(key byte, now fs.Time) *command.RedeemToken {
	return &command.RedeemToken{Redemption: fs.Redemption{ID: tokenID, Secret: fs.TokenHash{1}, Role: "node",
		Key: fs.TokenHash{key}}, Now: now}
}

func TestToken_CanBeUsedOnlyAsOftenAsItSays(t *testing.T) {
	c := newCluster(t)
	c.do(putToken(2, 100, 1))
	c.do(putToken(2, 100, 1)) // the command is repeated
	c.do(redeem(1, 2))
	c.do(redeem(1, 3)) // the same machine again
	c.do(putToken(2, 100, 4))
	c.do(redeem(2, 5))
	if a := c.send(redeem(3, 6)); a.Err != fs.CodeQuota {
		t.Errorf("a third machine uses a token for two: %+v", a)
	}
	c.do(redeem(1, 7)) // also after all uses are taken
	if list, err := c.view().Tokens(); err != nil || len(list) != 1 || list[0].Uses != 0 {
		t.Errorf("the tokens are %+v (%v), want one without uses left", list, err)
	}
}

func TestToken_NeedsItsSecretAndExpires(t *testing.T) {
	c := newCluster(t)
	c.do(putToken(1, 100, 1))
	guess, role := redeem(1, 2), redeem(1, 2)
	guess.Secret[31]++
	role.Role = "mount"
	for what, m := range map[string]*command.RedeemToken{"another secret": guess, "another role": role} {
		if a := c.send(m); a.Err != fs.CodePermission {
			t.Errorf("a token with %s: %+v", what, a)
		}
	}
	if a := c.send(redeem(1, 100)); a.Err != fs.CodeNotExist {
		t.Errorf("a token that has just expired: %+v", a)
	}
	c.do(redeem(1, 99)) // the refused attempts have not used the token
	c.do(&command.RevokeToken{ID: tokenID})
	for _, m := range []command.Command{redeem(1, 99), &command.RevokeToken{ID: tokenID}} {
		if a := c.send(m); a.Err != fs.CodeNotExist {
			t.Errorf("%T of a revoked token: %+v", m, a)
		}
	}
}

func TestTokens_AreLimitedAndExpiredOnesAreDeleted(t *testing.T) {
	c := newCluster(t)
	put := func(n int, expires, now fs.Time) fs.Code {
		m := putToken(1, expires, now)
		m.Token.ID = fmt.Sprintf("%016d", n)
		return c.send(m).Err
	}
	for n := range fs.TokensMax {
		if code := put(n, 100, 1); code != fs.CodeOK {
			t.Fatalf("token %d: %v", n, code)
		}
	}
	if code := put(fs.TokensMax, 200, 99); code != fs.CodeBusy {
		t.Errorf("more tokens than allowed: %v", fs.FromCode(code))
	}
	if code := put(fs.TokensMax, 200, 100); code != fs.CodeOK {
		t.Errorf("a new token after the others have expired: %v", fs.FromCode(code))
	}
	if list, err := c.view().Tokens(); err != nil || len(list) != 1 {
		t.Errorf("%d tokens are left (%v), want 1", len(list), err)
	}
}

func TestPutToken_RefusesInvalidTokens(t *testing.T) {
	c := newCluster(t)
	for name, change := range map[string]func(*command.PutToken){
		"short id": func(m *command.PutToken) { m.Token.ID = "x" },
		"no role":  func(m *command.PutToken) { m.Token.Role = "" },
		"no use":   func(m *command.PutToken) { m.Token.Uses = 0 },
		"many":     func(m *command.PutToken) { m.Token.Uses = fs.TokenUsesMax + 1 },
		"expired":  func(m *command.PutToken) { m.Token.Expires = m.Now },
		"for ever": func(m *command.PutToken) { m.Token.Expires = m.Now + fs.TokenLifeMax + 1 },
	} {
		m := putToken(1, 100, 1)
		change(m)
		if a := c.send(m); a.Err != fs.CodeInvalid {
			t.Errorf("%s: %+v", name, a)
		}
	}
	c.do(putToken(1, 100, 1))
	for name, change := range map[string]func(*command.PutToken){
		"secret": func(m *command.PutToken) { m.Secret[0]++ },
		"uses":   func(m *command.PutToken) { m.Token.Uses++ },
		"end":    func(m *command.PutToken) { m.Token.Expires++ },
	} {
		m := putToken(1, 100, 1)
		change(m)
		if a := c.send(m); a.Err != fs.CodeExist {
			t.Errorf("the same token with another %s: %+v", name, a)
		}
	}
}

func TestToken_EndsWithItsOperator(t *testing.T) {
	c := newCluster(t)
	c.do(&command.RaiseLevel{Level: state.LevelMachines})
	put := putToken(2, 100, 1)
	put.Maker = "ops-admin"
	c.do(put)
	c.do(&command.RevokeCertificate{Name: "laptop", Time: 2})
	c.do(redeem(1, 3))
	c.do(&command.RevokeCertificate{Name: "ops", Time: 4})
	if a := c.send(redeem(2, 5)); a.Err != fs.CodeNotExist {
		t.Errorf("the token of a revoked operator: %+v", a)
	}
	if a := c.send(put); a.Err != fs.CodePermission {
		t.Errorf("a token that arrives after the revocation: %+v", a)
	}
}
