package metarpc

import (
	"errors"
	"sync"
	"sync/atomic"

	"dfs/fs"
)

// certificateWatch tells whether certificates are the reason why the client finds no leader.
type certificateWatch struct {
	ask  func() error // Config.CertificateProblem; may be nil
	lost atomic.Bool  // all nodes were tried in vain, and no leader was found since

	mu     sync.Mutex
	logged string // the problem that was logged last
}

// CertificateProblem returns what Config.CertificateProblem says while the client finds no leader,
// and nil otherwise. It does not wait for the cluster.
func (c *Client) CertificateProblem() error { return c.finder.certificates.problem() }

// Refused reports whether the cluster refuses this machine's certificate. Calls then fail at once,
// with an error that is fs.ErrPermission. Its code is that of fs.ErrUnavailable, because they may
// succeed when the certificate has been replaced.
func (c *Client) Refused() bool { return errors.Is(c.CertificateProblem(), fs.ErrPermission) }

func (w *certificateWatch) problem() error {
	if !w.lost.Load() {
		return nil
	}
	return w.askNow()
}

func (w *certificateWatch) askNow() error {
	if w.ask == nil {
		return nil
	}
	return w.ask()
}

// isNews records a problem, or its end (""), and reports whether it differs from the last one.
func (w *certificateWatch) isNews(problem string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	news := w.logged != problem
	w.logged = problem
	return news
}

// certificateError is a problem with certificates, as the error of a call.
type certificateError struct{ problem error }

func (e *certificateError) Error() string   { return e.problem.Error() }
func (e *certificateError) Unwrap() []error { return []error{fs.ErrUnavailable, e.problem} }

// failIfRefused is called after a round that has found no leader. It logs a new problem with
// certificates, and ends the search if the cluster refuses this machine's. The next call searches again.
func (f *finder) failIfRefused(s *search) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.leader.addr != "" { // the leader is only slow, and its connection is older than the problem
		return false
	}
	f.certificates.lost.Store(true)
	problem := f.certificates.problem()
	if problem == nil {
		return false
	}
	refused := errors.Is(problem, fs.ErrPermission)
	switch {
	case !f.certificates.isNews(problem.Error()):
	case refused:
		f.log.Error("the cluster refuses this machine's certificate; calls fail until that is mended", "err", problem)
	default:
		f.log.Error("no node has a certificate that this machine accepts", "err", problem)
	}
	if refused {
		f.failLocked(s, &certificateError{problem})
	}
	return refused
}

// noteAccepted is called when a leader has replied.
func (f *finder) noteAccepted() {
	f.certificates.lost.Store(false)
	if f.certificates.isNews("") {
		f.log.Info("the problem with certificates is over")
	}
}
