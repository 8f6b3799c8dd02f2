package rest

import (
	"context"
	"encoding/json"
	"net/http"
	"time"

	"dfs/fs/access"
)

// CloneStatus is one line of the reply to ?clone&progress. The last line has Complete or an error.
type CloneStatus struct {
	Done     uint64 `json:"done"`            // names
	Total    uint64 `json:"total,omitempty"` // 0: not counted
	Complete bool   `json:"complete,omitempty"`
	Earlier  uint64 `json:"earlier,omitempty"` // see access.Restored
	Code     string `json:"code,omitempty"`    // of the error
	Message  string `json:"message,omitempty"`
}

const cloneStatusEvery = 200 * time.Millisecond

// clone copies a file or a tree; see access.Tree.Clone. It gives up if the client disconnects.
func (c *call) clone() error {
	query := c.r.URL.Query()
	to, err := cleanPlain(query.Get("clone"))
	if err != nil {
		return err
	}
	if c.pre.Condition() != nil {
		return newError(http.StatusBadRequest, "invalid", "a clone cannot have preconditions")
	}
	if query.Has("progress") {
		return c.reportProgress(query.Get("progress") == "total", func(ctx context.Context, p *access.Progress) (uint64, error) {
			return 0, c.tree.Clone(ctx, c.path, to, p)
		})
	}
	if err := c.tree.Clone(c.ctx, c.path, to, nil); err != nil {
		return err
	}
	c.w.WriteHeader(http.StatusCreated)
	return nil
}

// reportProgress runs a copy, and replies with lines of CloneStatus, so that the connection is never idle.
func (c *call) reportProgress(total bool, run func(context.Context, *access.Progress) (earlier uint64, _ error)) error {
	ctx, cancel := context.WithCancel(c.ctx)
	defer cancel()
	progress, ended := &access.Progress{Count: total}, make(chan error, 1)
	var earlier uint64
	go func() {
		var err error
		earlier, err = run(ctx, progress)
		ended <- err
	}()
	ticker := time.NewTicker(cloneStatusEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			if c.sendCloneStatus(CloneStatus{Done: progress.Done.Load(), Total: progress.Total.Load()}) != nil {
				cancel()
			}
		case err := <-ended:
			if err != nil && !c.w.begun {
				return err
			}
			last := CloneStatus{Done: progress.Done.Load(), Total: progress.Total.Load(), Complete: err == nil, Earlier: earlier}
			if err != nil {
				e := errorOf(err)
				last.Code, last.Message = e.Code, e.Message
			}
			if failed := c.sendCloneStatus(last); err == nil {
				return failed
			}
			return err // for the log and the metrics; the client has the line before the connection breaks
		}
	}
}

func (c *call) sendCloneStatus(s CloneStatus) error {
	control := http.NewResponseController(c.w)
	_ = control.SetWriteDeadline(time.Now().Add(c.s.cfg.Idle)) // without deadlines, TCP finds a dead client
	c.w.Header().Set("Content-Type", "application/x-ndjson")
	if err := json.NewEncoder(c.w).Encode(s); err != nil {
		return err
	}
	return control.Flush()
}
