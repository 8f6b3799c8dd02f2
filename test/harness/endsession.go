package harness

import (
	"context"
	"fmt"
	"os"
	"time"

	"dfs/fs"
)

// endSessionEnv makes the test program end a session instead of running tests. The nodes of a Fabric
// can be reached only by a process in one of its namespaces.
const endSessionEnv = "HARNESS_END_SESSION"

// endAway ends the sessions that are away, as the leader does after a day. It works only without TLS.
func (c *Cluster) endAway(status *fs.Status) {
	if leader := c.Node(string(status.Leader)); leader != nil && status.Leader != status.Node {
		if better, err := c.Status(leader); err == nil { // only the leader knows who is away
			status = better
		}
	}
	for _, s := range status.Sessions {
		if !s.Away {
			continue
		}
		if err := c.endSession(s.Session); err != nil { // the caller sees it in the next status
			c.t.Logf("end session %d: %v", s.ID, err)
		}
	}
}

func (c *Cluster) endSession(s fs.Session) error {
	if c.net == nil {
		return closeSession(c.Addrs(), s, false)
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	argv := []string{self, "-test.run=^$"} // without -run, a package of a long tier exits before it calls Main
	return Command{Argv: c.net.Within(clientNamespace, argv), Timeout: 30 * time.Second,
		Env: []string{fmt.Sprintf("%s=%s %d %d", endSessionEnv, c.Addrs(), s.ID, s.Epoch)}}.Exec().Failure()
}

func endSessionMain(request string) int {
	var addrs string
	var s fs.Session
	_, err := fmt.Sscan(request, &addrs, &s.ID, &s.Epoch)
	if err == nil {
		err = closeSession(addrs, s, true)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

func closeSession(addrs string, s fs.Session, insecure bool) error {
	meta, disconnect, err := connect(addrs, 0, insecure)
	if err != nil {
		return err
	}
	defer disconnect()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	return meta.CloseSession(ctx, s)
}
