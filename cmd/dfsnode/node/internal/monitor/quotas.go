package monitor

import (
	"sync"
	"time"

	"dfs/cmd/internal/diagnosis"
	"dfs/fs"
)

const (
	// cheapRead is the time up to which quotas are read for each question.
	cheapRead = 200 * time.Millisecond
	// The result of a longer read is used for restFactor times its duration, up to restMax.
	restFactor, restMax = 50, 5 * time.Minute
)

// Quotas reads the quotas for judgements, scrapes and the console. If there are very many, it takes only a
// fiftieth of a processor for that. The zero value is ready, and any goroutine may use it.
type Quotas struct {
	mu             sync.Mutex
	policies, full []fs.Quota
	validUntil     time.Time
}

// Read is x.ReadQuotas. The caller must not change the lists.
func (q *Quotas) Read(x *diagnosis.Examination, read diagnosis.QuotaReader) error {
	q.mu.Lock()
	x.Policies, x.FullQuotas = q.policies, q.full
	isValid := time.Now().Before(q.validUntil)
	q.mu.Unlock()
	if isValid {
		return nil
	}
	began := time.Now()
	if err := x.ReadQuotas(read); err != nil {
		return err
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.policies, q.full = x.Policies, x.FullQuotas
	if took := time.Since(began); took > cheapRead {
		q.validUntil = time.Now().Add(min(restFactor*took, restMax))
	}
	return nil
}
