package repair

import (
	"errors"
	"time"

	"dfs/fs"
)

const (
	postponedMax = 4 * queueMax

	retryBlobAfter       = 30 * time.Second // after a blob could not be read or recorded
	retryWorkerAfter     = 5 * time.Second
	retryUnreadableAfter = 15 * time.Minute
)

// postponed has the blobs whose step has failed, and when to try again. The zero value is empty.
type postponed struct {
	until map[fs.BlobID]time.Time
	// unreadableUntil holds for all unreadable blobs, once they have been too many to remember.
	unreadableUntil time.Time
}

func (p *postponed) add(n *need, cause error) {
	full := len(p.until) >= postponedMax
	if full && n.urgency == unreadable {
		p.unreadableUntil = time.Now().Add(retryUnreadableAfter)
	}
	if full || p.until == nil {
		p.until = map[fs.BlobID]time.Time{}
	}
	pause := retryBlobAfter
	// A worker that cannot confirm a replica may not have noticed yet that its node is back.
	if errors.Is(cause, errWorker) || errors.Is(cause, errUnconfirmed) {
		pause = retryWorkerAfter
	}
	p.until[n.blob.ID] = time.Now().Add(pause)
}

func (p *postponed) has(n *need) bool {
	return time.Now().Before(p.until[n.blob.ID]) || n.urgency == unreadable && time.Now().Before(p.unreadableUntil)
}
