package remote

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"
)

// readyTimeout limits the question why a node has not replied.
const readyTimeout = 3 * time.Second

// explainTimeout adds to a time-out why the node is not ready, if it says so. A request for a file
// waits for a leader, so it ends with a time-out if the cluster has no quorum.
func (c *Client) explainTimeout(ctx context.Context, timeout error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), min(c.Timeout, readyTimeout))
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, c.Base+"/readyz", nil)
	if err != nil {
		return timeout
	}
	resp, err := c.HTTP.Do(req)
	if err != nil {
		return timeout
	}
	defer resp.Body.Close() // errors do not matter after reading
	reason, err := io.ReadAll(io.LimitReader(resp.Body, 1<<10))
	if err != nil || resp.StatusCode != http.StatusServiceUnavailable {
		return timeout
	}
	return fmt.Errorf("the node is not ready: %s (%w)", strings.TrimSpace(string(reason)), timeout)
}
