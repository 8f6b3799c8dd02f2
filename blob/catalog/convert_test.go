package catalog

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"dfs/blob/blobpb"
	"dfs/fs"
)

// A machine chooses its name when it uses a join token. So it may have the name of a trusted one.
func TestSquashedCaller_OwnsNoTrustedSessionOnAnOlderNode(t *testing.T) {
	trusted := fs.Owner{Name: "m", Role: "mount"}
	squashed := trusted
	squashed.Scope.Squash = fs.Squash{UID: fs.Nobody, GID: fs.Nobody}
	for _, caller := range []fs.Owner{trusted, squashed} {
		sent := callerToPB(caller)
		if got := callerFromPB(sent); got != caller {
			t.Errorf("%+v arrives as %+v", caller, got)
		}
		older := fs.Owner{Name: sent.Name, Role: sent.Role, Scope: fs.Scope{Subtree: sent.Subtree, ReadOnly: sent.ReadOnly}}
		if (older == trusted) != (caller == trusted) {
			t.Errorf("an older node takes %+v for %+v", caller, older)
		}
	}
}

func TestVerdict_OfANewerVersionKeepsTheCopy(t *testing.T) {
	if got := verdictFromPB(&blobpb.Verdict{Action: 99}).Action; got != Keep {
		t.Errorf("the action is %v", got)
	}
}

func TestCaller_ArrivesWithItsWholeScope(t *testing.T) {
	for _, scope := range []fs.Scope{{ReadOnly: true}, {Squash: fs.Squash{All: true, UID: 1, GID: 2}}} {
		caller := fs.Owner{Name: "m", Role: "mount", Scope: scope}
		if got := callerFromPB(callerToPB(caller)); got != caller {
			t.Errorf("%+v arrives as %+v", caller, got)
		}
	}
}

func TestCaller_KeepsASubtreeInLatin1(t *testing.T) {
	caller := fs.Owner{Name: "m", Role: "mount", Scope: fs.Scope{Subtree: "/donn\xe9es"}}
	sent := callerToPB(caller)
	if _, err := proto.Marshal(sent); err != nil || callerFromPB(sent) != caller || sent.Subtree == "" {
		t.Errorf("it is sent as %v: %v", sent, err)
	}
}
