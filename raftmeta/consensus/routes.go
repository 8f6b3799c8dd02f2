package consensus

import (
	"strings"
	"sync"

	"github.com/hashicorp/raft"
)

// routes chooses the address at which a server is called. Only a leader can change the addresses in
// Raft's configuration. So if most voters have moved, they must find each other in another way.
//
// The address in the configuration comes first, as long as the server replies there: a second
// process that gossip knows under the same id is a clone. The other address is only a hint, and
// Transport checks which server it reaches.
type routes struct {
	locate func(raft.ServerID) raft.ServerAddress // see Config.Locate

	mu     sync.Mutex
	silent map[raft.ServerID]raft.ServerAddress // configured addresses at which the last call has failed
}

// choose returns the address for the next call to a server.
func (r *routes) choose(id raft.ServerID, configured raft.ServerAddress) raft.ServerAddress {
	r.mu.Lock()
	silent := r.silent[id] == configured
	r.mu.Unlock()
	nowhere := strings.HasSuffix(string(configured), ":0") // another member has taken its address
	if r.locate == nil || !silent && !nowhere {
		return configured
	}
	if heard := r.locate(id); heard != "" {
		return heard
	}
	return configured
}

// called records how a call to a server at its configured address has ended.
func (r *routes) called(id raft.ServerID, configured raft.ServerAddress, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err == nil {
		delete(r.silent, id)
		return
	}
	if r.silent == nil {
		r.silent = map[raft.ServerID]raft.ServerAddress{}
	}
	r.silent[id] = configured
}

// call runs send with the transport's address for a server.
func (a *Adapter) call(id raft.ServerID, configured raft.ServerAddress, send func(raft.ServerAddress) error) error {
	at := a.routes.choose(id, configured)
	to := at
	if t, ok := a.Transport.(Addressed); ok {
		to = t.AddressOf(id, at)
	}
	err := send(to)
	if at == configured {
		a.routes.called(id, configured, err)
	}
	return err
}
