package leader

import (
	"context"
	"fmt"
	"time"

	"dfs/fs"
	"dfs/raftmeta/command"
)

// RevokeCertificate implements that method of fs.Certificates. The command ends the sessions in the
// replicated state; their leases and locks are released here.
func (l *Leader) RevokeCertificate(ctx context.Context, name string) error {
	_, err := l.change(ctx, &command.RevokeCertificate{Name: name, Time: fs.TimeOf(time.Now())})
	if err == nil {
		err = l.sessions.sync(true)
	}
	if err != nil {
		return fmt.Errorf("revoke the certificates named %q: %w", name, err)
	}
	return nil
}
