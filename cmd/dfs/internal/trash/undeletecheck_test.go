package trash

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestUndelete_NamesWhatWasDeletedBeforeAPause(t *testing.T) {
	removed := time.Date(2026, 1, 31, 8, 15, 0, 0, time.UTC)
	ago := func(path string, seconds time.Duration) deletion {
		return deletion{path, removed.Add(-seconds * time.Second)}
	}
	slowRemoval := []deletion{ago(".", 0), ago("a", 6), ago("b", 4), ago("c", 2), ago("has-another-name", -500)}
	if got := describeEarlier(slowRemoval, "trash", "d"); got != "" {
		t.Errorf("one removal: %s", got)
	}

	list := append(slowRemoval, ago("build", 66), ago("build/out", 67), ago("build.log", 9))
	_, got, _ := strings.Cut(describeEarlier(list, "trash", "d"), "\n")
	if want := "  \"d/build\", 1m0s earlier\n  \"d/build.log\", 3s earlier\n"; got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}

	for i := range 20 {
		list = append(list, ago(fmt.Sprint("old", i), 100))
	}
	got = describeEarlier(list, "trash", "d")
	if want := "and 12 more: in \"trash\", they have a ctime before 2026-01-31 08:14:54\n"; !strings.HasSuffix(got, want) {
		t.Errorf("got\n%swant at the end\n%s", got, want)
	}
}
