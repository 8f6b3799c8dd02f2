package output

import (
	"strings"
	"testing"
	"time"
)

type named struct{ Path string }

type tree struct {
	named
	Name    string           `json:"name,omitempty"`
	Ino     uint64           `json:",omitempty"`
	Links   []string         `json:",omitempty"`
	Data    []byte           `json:",omitempty"`
	Time    time.Time        `json:",omitzero"`
	Next    *tree            `json:",omitempty"`
	Entries []tree           `json:",omitempty"`
	ByNode  map[string]named `json:",omitempty"`
}

func TestJSON_HasTheExactBytesOfNames(t *testing.T) {
	for what, c := range map[string]struct {
		value tree
		want  string
	}{
		"UTF-8 gets no further field":  {tree{named: named{"é\ufffd"}, Ino: 1}, "{\"Path\":\"é\ufffd\",\"Ino\":1}"},
		"nor does an escape in a name": {tree{named: named{`\ufffd`}}, `{"Path":"\\ufffd"}`},
		"other fields stay as they are": {
			tree{named: named{"a\xff"}, Name: "b", Ino: 1<<64 - 1, Data: []byte{0xff}, Time: time.Unix(0, 0).UTC()},
			`{"Data":"/w==","Ino":18446744073709551615,"Path":"a\ufffd","PathBase64":"Yf8=","Time":"1970-01-01T00:00:00Z",` +
				`"name":"b"}`},
		"the style of the key": {tree{Name: "\xe9"}, `{"Path":"","name":"\ufffd","name_base64":"6Q=="}`},
		"a list of names": {tree{Links: []string{"a", "\xe9"}},
			`{"Links":["a","\ufffd"],"LinksBase64":["YQ==","6Q=="],"Path":""}`},
		"names that look alike": {tree{Entries: []tree{{named: named{"\xe8"}}, {}, {named: named{"\xe9"}}}},
			`{"Entries":[{"Path":"\ufffd","PathBase64":"6A=="},{"Path":""},{"Path":"\ufffd","PathBase64":"6Q=="}],"Path":""}`},
		"behind a pointer and in a map": {tree{Next: &tree{ByNode: map[string]named{"n1": {"\xe9"}}}},
			`{"Next":{"ByNode":{"n1":{"Path":"\ufffd","PathBase64":"6Q=="}},"Path":""},"Path":""}`},
	} {
		for range 2 { // the second time shows that the value is unchanged
			var out strings.Builder
			if err := WriteJSONLine(&out, &c.value); err != nil || out.String() != c.want+"\n" {
				t.Errorf("%s: got %s, want %s: %v", what, &out, c.want, err)
			}
		}
	}
}
