package audit

import (
	"fmt"
	"strings"

	"dfs/fs"
	"dfs/raftmeta/command"
)

// OfAct returns the line for an act of an operator, who may be unknown.
func OfAct(by fs.Operator, event, name, detail string) Line {
	return Line{Event: event, Name: name, Detail: detail, Certificate: by.Certificate, Operator: by.User, Peer: by.Peer}
}

// OfCommand returns the line for a command that was applied. ok is false if it is no act of an operator.
func OfCommand(cmd command.Command, by fs.Operator) (l Line, ok bool) {
	event, name, detail := describe(cmd, by != fs.Operator{})
	return OfAct(by, event, name, detail), event != ""
}

// IsNews reports whether an act belongs in the history. That is bounded, so it leaves out what a mirror does
// in each round, and fsck for each blob.
func IsNews(cmd command.Command) bool {
	const mirrorPrefix = "mirror-" // of the snapshots in a mirror's source
	// partial: the other acts are rare
	switch m := cmd.(type) {
	case *command.NoteHistory, *command.SetReplicas:
		return false
	case *command.SetMirror:
		return m.Role != fs.MirrorFollowing
	case *command.MakeSnapshot:
		return !strings.HasPrefix(m.Name, mirrorPrefix)
	case *command.RemoveSnapshot:
		return !strings.HasPrefix(m.Name, mirrorPrefix)
	}
	return true
}

// ForHistory returns the entry of the history for the line of an act.
func (l *Line) ForHistory(at fs.Time) fs.HistoryEntry {
	return fs.HistoryEntry{Time: at, Kind: fs.HistoryAct, Name: l.Event, Subject: l.Name, Text: l.sentence()}
}

// describe names each field that it shows, so that a new one cannot bring a secret into the log.
func describe(cmd command.Command, hasOperator bool) (event, name, detail string) {
	// partial: the cluster gives the other commands itself
	switch m := cmd.(type) {
	case *command.PutAccount:
		a := &m.Account
		return "account-add", a.Name, fmt.Sprintf("user %d:%d, groups %v, root %t, directory %q, read-only %t",
			a.UID, a.GID, a.Groups, a.Root, a.Directory, a.ReadOnly)
	case *command.ResetAccount:
		return "account-reset", m.Name, ""
	case *command.RemoveAccount:
		return "account-remove", m.Name, ""
	case *command.RemoveAccountAt:
		return "account-remove", m.Name, ""
	case *command.PutToken:
		return "token-add", m.Token.ID, fmt.Sprintf("role %s, uses %d", m.Token.Role, m.Token.Uses)
	case *command.RevokeToken:
		return "token-revoke", m.ID, ""
	case *command.RevokeCertificate:
		return "certificate-revoke", m.Name, ""
	case *command.SetGateway:
		if m.IsGateway {
			return "gateway-add", m.Machine, ""
		}
		return "gateway-remove", m.Machine, ""
	case *command.RestoreCertificate:
		return "certificate-restore", m.Name, ""
	case *command.SetQuota:
		return describeQuota(m)
	case *command.SetPolicy:
		if m.Remove {
			return "policy-remove", m.Path, ""
		}
		return "policy-set", m.Path, describePolicy(m.Policy)
	case *command.SetRateLimit:
		if name = m.Account; name == "" {
			name = m.Host + ":" + m.Path
		}
		if m.Bytes == 0 && m.Calls == 0 {
			return "limit-remove", name, ""
		}
		return "limit-set", name, fmt.Sprintf("bytes %d, calls %d", m.Bytes, m.Calls)
	case *command.SetRepair:
		return "repair-set", "", fmt.Sprintf("bytes %d, paused %t", m.BytesPerSecond, m.PausedUntil != 0)
	case *command.SetMirror:
		return "mirror-set", m.Source, fmt.Sprintf("role %q", m.Role)
	case *command.DrainNode:
		return "node-drain", string(m.Node), fmt.Sprintf("draining %t", m.Drain)
	case *command.RemoveNode:
		return "node-remove", string(m.Node), ""
	case *command.MakeSnapshot:
		if m.Origin == fs.OriginManual {
			return "snapshot-create", m.Name, ""
		}
	case *command.RemoveSnapshot:
		return "snapshot-remove", m.Name, ""
	case *command.SetSnapshotHold:
		if m.Held {
			return "snapshot-hold", m.Name, ""
		}
		return "snapshot-release", m.Name, ""
	case *command.ScheduleSnapshots:
		return "snapshot-schedule", "", fmt.Sprintf("hourly %d, daily %d", m.Hourly, m.Daily)
	case *command.EndSession:
		if hasOperator {
			return "mount-end", fmt.Sprint("session ", m.Session), ""
		}
	case *command.SetReplicas:
		if hasOperator && len(m.Remove) > 0 {
			return "fsck-repair", fmt.Sprint("blob ", m.Blob), "gives up the copy on node " + string(m.Remove[0])
		}
	case *command.NoteHistory:
		var names []string
		for _, e := range m.Entries {
			if e.Kind == fs.HistoryAccepted || e.Kind == fs.HistoryUnaccepted {
				names, detail = append(names, strings.TrimSpace(e.Name+" "+e.Subject)), string(e.Kind)
			}
		}
		if names != nil {
			return "accept", strings.Join(names, ", "), detail
		}
	case *command.PutDocument:
		if m.Name == fs.DocumentReceivers {
			return "alerts-set", "", ""
		}
	case *command.NoteBackup:
		if m.Remove {
			return "backup-unwatch", m.Place, ""
		}
	}
	return "", "", ""
}

func describeQuota(m *command.SetQuota) (event, name, detail string) {
	if m.Remove {
		return "quota-remove", m.Of.String(), ""
	}
	limit := func(isSet bool, n uint64) string {
		if isSet {
			return fmt.Sprint(n)
		}
		return "unchanged"
	}
	c := &m.Change
	return "quota-set", m.Of.String(), "bytes " + limit(c.SetBytes, c.Limits.Bytes) + ", inodes " +
		limit(c.SetInodes, c.Limits.Inodes)
}

func describePolicy(p fs.Policy) string {
	text := fmt.Sprintf("replicas %d, code %q, placement %q, compress %q", p.Replicas, p.Code, p.Placement, p.Compress)
	if p.HasClasses() {
		text += fmt.Sprintf(", class %q, old after %v, old class %q", p.Class, p.OldAfter, p.OldClass)
	}
	return text
}
