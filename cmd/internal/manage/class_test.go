package manage

import (
	"testing"

	"dfs/fs"
)

func TestClass_IsReadAsPeopleTypeIt(t *testing.T) {
	for typed, want := range map[string]string{" SSD": "ssd", "off": "any", "None": "any"} {
		p := fs.Policy{Class: typed, OldClass: typed}
		if err := CheckPolicy(&p); err != nil || p.Class != want || p.OldClass != want {
			t.Errorf("%q becomes %+v, %v", typed, p, err)
		}
	}
}
