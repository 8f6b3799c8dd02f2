package pki

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"maps"
	"slices"
	"sync"
	"time"

	"dfs/fs"
)

// A program whose certificate is ending connects at least every urgentRetryMax, to have it renewed. So the
// nodes know of it even while it has no session, and they forget it soon after it has a new certificate.
const (
	urgentRetryMax = time.Minute
	forgetAfter    = 100 * time.Second
	sightingsMax   = 256
)

// isEnding reports whether a certificate should have been renewed long ago.
func isEnding(c *x509.Certificate) bool { return time.Until(c.NotAfter) <= life(c)/expiryWarnShare }

// sightings has the ending certificates that clients have lately shown to a node.
type sightings struct {
	mu   sync.Mutex
	seen map[fs.EndingCertificate]sighting
}

type sighting struct {
	last time.Time
	// lasting is when the certificate counts if it is shown again. A machine that was switched off
	// shows it only for a moment, and gets a new one.
	lasting time.Time
}

// verifyAndNote is verifyPeerRole for a node's listener.
func (s *sightings) verifyAndNote(state tls.ConnectionState) error {
	p, err := PeerOf(state)
	if err != nil || p.Role == RoleNode || !isEnding(p.Leaf) {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.forgetOld()
	key, now := fs.EndingCertificate{Name: p.Name, Role: string(p.Role), End: fs.TimeOf(p.Ends())}, time.Now()
	if old, ok := s.seen[key]; ok {
		s.seen[key] = sighting{now, old.lasting}
	} else if len(s.seen) < sightingsMax {
		s.seen[key] = sighting{now, now.Add(min(urgentRetryMax, life(p.Leaf)/backoffShare) / 2)}
	}
	return nil
}

func (s *sightings) forgetOld() {
	if s.seen == nil {
		s.seen = map[fs.EndingCertificate]sighting{}
	}
	maps.DeleteFunc(s.seen, func(_ fs.EndingCertificate, at sighting) bool { return time.Since(at.last) > forgetAfter })
}

// EndingClients returns the certificates that mounts and commands keep showing to [Credentials.ServerOrEnrol]
// in the last sixth of their life. The first ends first. It returns at most 256.
func (c *Credentials) EndingClients() (list []fs.EndingCertificate) {
	s := &c.clients
	s.mu.Lock()
	defer s.mu.Unlock()
	s.forgetOld()
	for key, at := range s.seen {
		if at.last.After(at.lasting) {
			list = append(list, key)
		}
	}
	slices.SortFunc(list, func(a, b fs.EndingCertificate) int {
		return cmp.Or(cmp.Compare(a.End, b.End), cmp.Compare(a.Name, b.Name))
	})
	return list
}

// AuthorityEnd returns when the authority expires, by this machine's CA file.
func (c *Credentials) AuthorityEnd() time.Time { return c.current().root.NotAfter }
