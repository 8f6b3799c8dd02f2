package replica

import "dfs/blob/replica/internal/nodeset"

type (
	// Set is the blob.Store that spans all nodes.
	Set = nodeset.Set
	// Config configures a Set.
	Config = nodeset.Config
	// Order sorts nodes for a request, best first.
	Order = nodeset.Order
	// Observer learns the outcome of each request to a node, so that an Order can prefer fast nodes.
	Observer = nodeset.Observer
	// Request is a kind of request.
	Request = nodeset.Request
)

// The kinds of requests.
const (
	StageRequest = nodeset.StageRequest
	GetRequest   = nodeset.GetRequest
)

// NewSet returns a Set. The caller must close it.
func NewSet(cfg Config) (*Set, error) { return nodeset.NewSet(cfg) }
