package fs

import "fmt"

// ErrForeignNode is an ErrUnavailable: the node at an address has refused a call, because it
// belongs to another cluster than the caller. The caller's own cluster may be at other addresses.
var ErrForeignNode = fmt.Errorf("the node belongs to another cluster: %w", ErrUnavailable)
