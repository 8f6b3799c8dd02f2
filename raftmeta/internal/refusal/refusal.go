// Package refusal explains why the state machine has refused a command. Its reply has only an error code.
package refusal

import (
	"fmt"

	"dfs/fs"
	"dfs/raftmeta/command"
)

// Of returns the error for the code in the reply to cmd; nil for fs.CodeOK. If a limit is the reason, the
// error names it.
func Of(cmd command.Command, code fs.Code) error {
	err := fs.FromCode(code)
	atLimit := func(sentinel *fs.Error, limit int, what, remedy string) error {
		if code != sentinel.Code {
			return err
		}
		return fmt.Errorf("a cluster has at most %d %s; %s: %w", limit, what, remedy, err)
	}
	// partial: the other commands have no limit that an operator can reach.
	switch cmd.(type) {
	case *command.PutAccount:
		return atLimit(fs.ErrBusy, fs.AccountsMax, "accounts", "remove one first")
	case *command.PutToken:
		return atLimit(fs.ErrBusy, fs.TokensMax, "join tokens", "revoke one, or wait until one expires")
	case *command.SetGateway:
		return atLimit(fs.ErrBusy, fs.GatewaysMax, "gateways", "take the right from one first")
	case *command.RevokeCertificate:
		return atLimit(fs.ErrBusy, fs.RevokedMax, "revoked names", "take a name whose certificates have expired off the list")
	case *command.MakeSnapshot, *command.CreateSnapshot:
		if code == fs.CodeBusy {
			return fmt.Errorf(`this mirror has half of a round; try again when "dfs mirror" has finished it: %w`, err)
		}
		return atLimit(fs.ErrTooLarge, fs.SnapshotsMax,
			fmt.Sprintf("snapshots at a time, and %d ever below feature level 15", fs.Trash-1), "remove one first")
	case *command.RemoveSnapshot, *command.ExpireSnapshot:
		if code == fs.CodeBusy {
			return fmt.Errorf(`it is held; "dfs snapshot release" allows its removal: %w`, err)
		}
	case *command.ScheduleSnapshots:
		return atLimit(fs.ErrInvalid, fs.SnapshotsMax/2, "hourly and daily snapshots together", "give numbers from 0 up to that")
	}
	return err
}
