package command

import (
	"bytes"
	"encoding/hex"
	"reflect"
	"testing"

	"dfs/fs"
)

func TestWitness_IsOnlyInTheTaggedForm(t *testing.T) {
	want := &PutNode{Node: fs.NodeInfo{ID: "n", Witness: true}}
	data := EncodeTagged(want)
	if got, err := Decode(data); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%+v becomes %+v, %v", want, got, err)
	}
	if got := hex.EncodeToString(data); got != "7e0a016e0000000002010100" { // never change this
		t.Errorf("it is encoded as %s", got)
	}
	if data := Encode(want); !bytes.Equal(data, Encode(&PutNode{Node: fs.NodeInfo{ID: "n"}})) {
		t.Errorf("older nodes get %x", data)
	}
}
