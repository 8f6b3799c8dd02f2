package rpc

import (
	"sync"
	"time"

	"dfs/cluster/pki"
	"dfs/fs"
)

// acceptedSet has the certificates that a node has accepted, so that it reports each to the leader
// once, and again after each renewal. Both maps have at most seenMax entries.
type acceptedSet struct {
	mu         sync.Mutex
	unreported map[fs.CertificateID]pki.Peer
	reported   map[fs.CertificateID]time.Time // when the certificate expires
}

func (s *acceptedSet) add(p *pki.Peer) {
	id := p.ID()
	s.mu.Lock()
	defer s.mu.Unlock()
	waiting, isWaiting := s.unreported[id]
	if !p.Ends().After(s.reported[id]) || isWaiting && !p.Ends().After(waiting.Ends()) || len(s.unreported) >= seenMax {
		return
	}
	if s.unreported == nil {
		s.unreported = map[fs.CertificateID]pki.Peer{}
	}
	s.unreported[id] = *p
}

// Unreported returns at most limit of the accepted certificates that were not given to MarkReported.
func (t *Transport) Unreported(limit int) (list []pki.Peer) {
	s := &t.mux.revoked.accepted
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.unreported {
		if len(list) == limit {
			break
		}
		list = append(list, p)
	}
	return list
}

// MarkReported says that the leader has dealt with some certificates.
func (t *Transport) MarkReported(list []pki.Peer) {
	s := &t.mux.revoked.accepted
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.reported == nil || len(s.reported)+len(list) > seenMax {
		s.reported = map[fs.CertificateID]time.Time{}
	}
	for _, p := range list {
		id := p.ID()
		s.reported[id] = p.Ends()
		if s.unreported[id].Leaf == p.Leaf { // otherwise it was renewed meanwhile
			delete(s.unreported, id)
		}
	}
}
