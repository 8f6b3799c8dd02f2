package mounttable

import (
	"strings"
	"testing"
)

func TestParse_GoesOnAfterLongAndMalformedLines(t *testing.T) {
	got := Parse("1 0 0:1 / /long rw - overlay overlay rw" + strings.Repeat(",lowerdir+=/layer", 10_000) + `
broken

2 1 0:2 / /no-source rw shared:1 - fuse.dfs  rw,user_id=5,group_id=6
`)
	if len(got) != 2 || got[0].Mountpoint != "/long" || got[0].IsFUSE() || !got[1].IsDFS() {
		t.Fatalf("got %.40v", got)
	}
	if uid, gid, err := got[1].Owner(); uid != 5 || gid != 6 || err != nil {
		t.Errorf("the owner is %d:%d, %v", uid, gid, err)
	}
}

func TestParse_UnescapesOnce(t *testing.T) {
	for name, want := range map[string]string{`/a\040b\011c\012`: "/a b\tc\n", `/\134040`: `/\040`, "/a\u00a0\xff": "/a\u00a0\xff"} {
		if got := Parse("1 0 0:1 / " + name + " rw - ext4 /dev/a rw\n"); len(got) != 1 || got[0].Mountpoint != want {
			t.Errorf("%q became %+v, want %q", name, got, want)
		}
	}
}
