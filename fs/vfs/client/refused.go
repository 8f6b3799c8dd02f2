package client

// Refused reports whether the cluster refuses the mount's certificate. To the client that is a cluster
// that does not respond: it keeps its session and its unflushed changes, and goes on if the certificate
// is replaced. But programs should not wait for that.
func (c *Client) Refused() bool {
	meta, ok := c.meta.(interface{ Refused() bool })
	return ok && meta.Refused()
}
