package protocol

import "testing"

func TestXattrBuffers_FollowTheManPage(t *testing.T) {
	for _, c := range []struct {
		dest int
		n    uint32
		err  error
	}{{0, 5, nil}, {4, 5, errRange}, {5, 5, nil}, {9, 5, nil}} {
		dest := make([]byte, c.dest)
		n, err := CopyXattr(dest, []byte("value"))
		if n != c.n || err != c.err || c.err == nil && c.dest > 0 && string(dest[:5]) != "value" {
			t.Errorf("into %d bytes: %d, %v, %q", c.dest, n, err, dest)
		}
	}
	names := []string{"trusted.x", "user.a", "user.b"}
	if got := string(JoinXattrNames(names, false)); got != "user.a\x00user.b\x00" {
		t.Errorf("a user is told %q", got)
	}
	if got := string(JoinXattrNames(names, true)); got != "trusted.x\x00user.a\x00user.b\x00" {
		t.Errorf("root is told %q", got)
	}
}
