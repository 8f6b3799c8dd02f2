package session

import (
	"time"

	"dfs/fs"
)

// A request that pins an inode may be repeated or given up, and so may reach the leader after the unpin.
// The file could then never be deleted. So the mount unpins it once more when no request can arrive any more.

// requestLife is how long a request may still be under way after its call has returned.
const requestLife = 30 * time.Second

type pinRequest struct {
	ino      fs.Ino
	returned time.Time
}

// Requested is called when a call that pins inodes has returned, with or without an error.
func (p *Pins) Requested(inos ...fs.Ino) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, ino := range inos {
		p.requests = append(p.requests, pinRequest{ino, time.Now()})
	}
}

// unpinLateRequests queues the second unpins that are due; mu is held.
func (p *Pins) unpinLateRequests() {
	for ; len(p.requests) > 0 && time.Since(p.requests[0].returned) > requestLife; p.requests = p.requests[1:] {
		if ino := p.requests[0].ino; p.entry(ino).users == 0 {
			p.toUnpin = append(p.toUnpin, ino)
		}
	}
}

// Requests returns the inodes whose second unpin is still to come, for the next process of the mount.
func (p *Pins) Requests() (inos []fs.Ino) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, r := range p.requests {
		inos = append(inos, r.ino)
	}
	return inos
}
