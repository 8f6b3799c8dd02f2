package nodeset

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"dfs/fs"
)

// The time between two probes of a failed node doubles from CoolDownMin to coolDownMax.
const (
	CoolDownMin = time.Second
	coolDownMax = 15 * time.Second
)

// health is a circuit breaker for each node. A failed node is used again after a request to it has
// succeeded. Usually that is a probe, which is sent when the node's cool-down is over.
type health struct {
	mu  sync.Mutex
	bad map[fs.NodeID]*badNode
}

type badNode struct {
	coolDown time.Duration
	probeAt  time.Time // the next probe may start then
	probing  bool      // a probe is in flight
}

func (h *health) good(id fs.NodeID) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.bad[id] == nil
}

// failed marks a node as failed. It returns false if the node is marked already.
func (h *health) failed(id fs.NodeID) (news bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if news = h.bad[id] == nil; news {
		h.bad[id] = &badNode{coolDown: CoolDownMin, probeAt: time.Now().Add(CoolDownMin)}
	}
	return news
}

// succeeded marks a node as good. It returns false if the node had not failed.
func (h *health) succeeded(id fs.NodeID) (news bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	news = h.bad[id] != nil
	delete(h.bad, id)
	return news
}

// startProbe reports whether the caller should probe the node now. The caller must then call succeeded
// or probeFailed.
func (h *health) startProbe(id fs.NodeID) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	a := h.bad[id]
	if a == nil || a.probing || time.Now().Before(a.probeAt) {
		return false
	}
	a.probing = true
	return true
}

func (h *health) probeFailed(id fs.NodeID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if a := h.bad[id]; a != nil {
		a.probing = false
		a.coolDown = min(2*a.coolDown, coolDownMax)
		a.probeAt = time.Now().Add(a.coolDown)
	}
}

// retain removes the nodes that do not exist any more.
func (h *health) retain(nodes []fs.NodeInfo) {
	h.mu.Lock()
	defer h.mu.Unlock()
	retainNodes(h.bad, nodes)
}

// retainNodes deletes the entries of unknown nodes, once m has more entries than there are nodes.
func retainNodes[V any](m map[fs.NodeID]V, nodes []fs.NodeInfo) {
	if len(m) > len(nodes) {
		maps.DeleteFunc(m, func(id fs.NodeID, _ V) bool {
			return !slices.ContainsFunc(nodes, func(n fs.NodeInfo) bool { return n.ID == id })
		})
	}
}

// isExpected reports errors that do not count in the load statistics of the node: the request was
// cancelled, or every other node would have returned the same.
func isExpected(err error) bool {
	return errors.Is(err, context.Canceled) || errors.Is(err, fs.ErrNotExist) || isRequestError(err)
}

// isNodeFault reports errors that open the node's circuit breaker: it is unreachable, did not
// respond, or has another identity. Some errors, such as fs.ErrNoSpace, are neither expected nor a
// fault.
func isNodeFault(err error) bool {
	if errors.Is(err, context.Canceled) {
		return false // by us
	}
	switch fs.CodeOf(err) {
	case fs.CodeUnavailable, fs.CodeTimeout, fs.CodeClosed, fs.CodeInternal, fs.CodeWrongCluster:
		return true
	}
	return errors.Is(err, fs.ErrBusy)
}
