package access

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/fs/userdb"
	"dfs/test/must"
)

func TestNamedUser_HasTheGroupsOfTheUserDatabase(t *testing.T) {
	for _, uid := range []uint32{0, 1, 65534} {
		u, err := NamedUser(fmt.Sprint(uid))
		if err != nil {
			t.Fatal(err)
		}
		out, err := exec.CommandContext(t.Context(), "id", "-G", fmt.Sprint(uid)).Output()
		if err != nil {
			t.Skipf("id: %v", err)
		}
		want := strings.Fields(string(out))
		var got []string
		for _, g := range u.Groups {
			if text := fmt.Sprint(g); !slices.Contains(got, text) {
				got = append(got, text)
			}
		}
		slices.Sort(got)
		slices.Sort(want)
		if u.UID != uid || !slices.Equal(got, want) {
			t.Errorf("user %d: %+v, id says %v", uid, u, want)
		}
	}
	if u, err := NamedUser("3999999999"); err != nil || len(u.Groups) > 0 || u.GID != noGroup || u.Root {
		t.Errorf("an unknown user: %+v, %v", u, err)
	}
}

// useDirectory makes this a machine whose NSS has LDAP. getent has the cases of a shell for
// "DATABASE KEY", and id is a script.
func useDirectory(t *testing.T, getent, id string) {
	bin := t.TempDir()
	for name, script := range map[string]string{"getent": `case "$1 $3" in ` + getent + ` *) exit 2 ;; esac`, "id": id} {
		must.Succeed(t, os.WriteFile(filepath.Join(bin, name), []byte("#!/bin/sh\n"+script), 0o755))
	}
	t.Setenv("PATH", bin)
}

func TestAccount_ActsAsItsUserOfToday(t *testing.T) {
	const ann = `"passwd ann" | "passwd 76001") echo ann:x:76001:76002::/:/bin/sh ;;`
	stored := []uint32{76002, 76100}
	d := &directory{list: []fs.Account{
		{Name: "by-name", User: "ann", UID: 76001, GID: 76002, Groups: stored},
		{Name: "by-number", UID: 76001, GID: 76002, Groups: stored},
		{Name: "ann", Root: true}, // as 0.5.0 has stored an account without --user
		{Name: "app", Root: true},
		{Name: "app-in-a-directory", Root: true, Directory: "/objects"},
		{Name: "chosen-root", Root: true, Groups: []uint32{0}},
	}}
	for i := range d.list {
		d.list[i].Secret = fs.Secret(d.list[i].Name + "-has-a-secret")
	}
	const member, left, refused = "{76001 76002 [76002 76100] false}", "{76001 76002 [76002] false}", "refused"
	const alone, root = "{76001 76002 [] false}", "{0 0 [] true}"
	synctest.Test(t, func(t *testing.T) {
		l := &Login{Accounts: NewAccounts(d.source)}
		for _, step := range []struct {
			what, getent, id string
			want             []string // for each account
		}{
			{"in a group", ann, "echo 76100", []string{member, member, member}},
			{"left the group", ann, "", []string{left, left, left}},
			{"deleted", "", "", []string{refused, alone, refused}},
			{"a namesake", `"passwd ann") echo ann:x:76009:76002::/:/bin/sh ;;`, "",
				[]string{refused, alone, "{76009 76002 [76002] false}"}},
			{"a second root", `"passwd ann") echo ann:x:0:0::/:/bin/sh ;;`, "", []string{refused, alone, refused}},
		} {
			useDirectory(t, step.getent, step.id)
			time.Sleep(6 * time.Second)
			for i, want := range append(step.want, refused, root, root) {
				got := refused
				if a, err := l.Accounts.Find(t.Context(), d.list[i].Name); err == nil {
					a.User.Groups = slices.Compact(a.User.Groups)
					got = fmt.Sprint(a.User)
				} else if !errors.Is(err, fs.ErrPermission) {
					t.Fatal(err)
				}
				if got != want {
					t.Errorf("%s: the account %s is %s, want %s", step.what, d.list[i].Name, got, want)
				}
			}
		}
		if _, err := l.Accounts.findSecret(t.Context(), "app", "a guess"); err != nil {
			t.Errorf("a stranger learns: %v", err)
		}
	})
}

func TestUsersOfADirectory_AreKnown(t *testing.T) {
	useDirectory(t, `"passwd far" | "passwd 75001") echo far:x:75001:75002::/:/bin/sh ;;
		"group team" | "group 75100") echo team:x:75100:far ;;`, `[ "$3" = far ] && echo 75002 75100`)
	for _, name := range []string{"far", "75001"} {
		if u, err := NamedUser(name); err != nil || u.UID != 75001 || u.GID != 75002 || !slices.Contains(u.Groups, 75100) {
			t.Errorf("user %s is %+v, %v", name, u, err)
		}
	}
	if gid, err := GroupID("team"); gid != 75100 || userdb.GroupName(gid) != "team" || userdb.UserName(75001) != "far" {
		t.Errorf("the group is %d, %v", gid, err)
	}
	if _, err := UserID("stranger"); err == nil {
		t.Error("a stranger is known")
	}
}
