package access

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"dfs/fs/userdb"
	"dfs/test/must"
)

func TestLookUpUser_HasTheGroupsOfTheUserDatabase(t *testing.T) {
	for _, uid := range []uint32{0, 1, 65534} {
		u, err := lookUpUser(uid)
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
	if u, err := lookUpUser(3_999_999_999); err != nil || len(u.Groups) > 0 || u.GID != noGroup || u.Root {
		t.Errorf("an unknown user: %+v, %v", u, err)
	}
}

// The programs stand in for a machine whose NSS has LDAP.
func TestUsersOfADirectory_AreKnown(t *testing.T) {
	bin := t.TempDir()
	for name, script := range map[string]string{
		"getent": `case "$1 $3" in
			"passwd far" | "passwd 75001") echo far:x:75001:75002::/:/bin/sh ;;
			"group team" | "group 75100") echo team:x:75100:far ;;
			*) exit 2 ;; esac`,
		"id": `[ "$3" = far ] && echo 75002 75100`,
	} {
		must.Succeed(t, os.WriteFile(filepath.Join(bin, name), []byte("#!/bin/sh\n"+script), 0o755))
	}
	t.Setenv("PATH", bin)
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
