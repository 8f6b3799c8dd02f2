package diagnosis

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"dfs/cmd/internal/diagnosis/kind"
	"dfs/cmd/internal/printable"
	"dfs/fs"
)

// UndeliveredPrefix begins the line of a mount's status file about saved work that it cannot deliver.
const UndeliveredPrefix = "NOT DELIVERED: "

// lossFindings returns a finding for each mount that has lost unsynced changes.
func lossFindings(s *fs.Status) (list []Finding) {
	for i := range s.Sessions {
		if m := &s.Sessions[i]; m.Activity.LostFiles > 0 {
			list = append(list, LossFinding(m, "", ""))
		}
	}
	return list
}

// LossFinding describes a mount that has lost unsynced changes. lost and rescue are from its status
// file, which only its own machine can read. They may be empty.
func LossFinding(m *fs.SessionStatus, lost, rescue string) Finding {
	lost = cmp.Or(lost, fmt.Sprintf("unsynced changes of %d files and directories", m.Activity.LostFiles))
	saved := "says where copies are saved, if any"
	if rescue != "" {
		saved = "says that " + rescue
	}
	f := NewFinding(kind.MountLostChanges, fmt.Sprint("session ", m.ID),
		fmt.Sprintf("the mount at %s on %s has lost %s", m.Mount.Path, m.Mount.Host, lost),
		fmt.Sprintf("write these files again, or compare them with their copies named *.conflict-*; %s on that machine "+
			"names them, and %s. This finding ends after a day, or when the filesystem is mounted again",
			filepath.Join(m.Mount.Path, fs.StatusDir, "status"), saved))
	return *f.sized(m.Activity.LostFiles)
}

const (
	// silentMountAfter is the time since a mount's last keepalive. If half of the mount's session
	// timeout is longer, that counts instead: after that time the mount itself gives up the
	// cluster.
	silentMountAfter = 5 * time.Second
	// slowMountAfter is the time that a mount may take to release leases. A flush over a normal
	// network is faster.
	slowMountAfter = 3 * time.Second
)

func mountAlarms(s *fs.Status, about func(subject string) alarm) {
	for i := range s.Sessions {
		m := &s.Sessions[i]
		if m.Mount.Courteous && m.Recalls == 0 || m.Away { // nobody waits for it, and its silence costs it nothing
			continue
		}
		add := about(fmt.Sprint("session ", m.ID))
		slowMountAlarm(m, add)
		silentAfter := max(silentMountAfter, time.Duration(m.TimeoutMillis)*time.Millisecond/2)
		if idle := time.Duration(m.IdleMillis) * time.Millisecond; idle > silentAfter {
			remedy := "check that machine; when the session times out, the mount is fenced and loses the changes that " +
				"it has not flushed"
			if strings.HasPrefix(m.Mount.Path, fs.RestPath) {
				remedy = "check that node; it serves files over HTTP with this session. " +
					"Uploads that it has acknowledged are not lost"
			}
			add(kind.MountSilent, remedy,
				"MOUNT SILENT: %s on %s, session %d, for %s", m.Mount.Path, m.Mount.Host, m.ID, idle.Round(100*time.Millisecond))
		}
	}
}

// slowMountAlarm reports a mount that other mounts wait for, because it has not released its leases
// yet.
func slowMountAlarm(m *fs.SessionStatus, add alarm) {
	waited := time.Duration(m.RecallMillis) * time.Millisecond
	if waited <= slowMountAfter {
		return
	}
	cause, remedy := "should release leases and does not",
		"check that machine; if this continues, the mount is fenced and loses the changes that it has not flushed"
	if m.Flushing {
		cause, remedy = "is flushing data",
			"nothing if its network is slow: it may continue while data arrives; otherwise check that machine's network"
	}
	add(kind.MountSlow, remedy, "OTHER MOUNTS WAIT for %s on %s, session %d, %s, for %s",
		m.Mount.Path, m.Mount.Host, m.ID, cause, waited.Round(100*time.Millisecond))
}

// diagnoseMounts reports the mounts whose real work fails, unless a finding about the cluster explains that.
func (x *Examination) diagnoseMounts(r *report) {
	var cutOff []string
	for _, n := range x.Nodes {
		if n.Err == nil && x.Status.Quorum {
			cutOff = append(cutOff, n.Status.CutOffMounts...)
		}
	}
	if r.has(kind.NoQuorum) || x.member(x.Status.Leader) != nil && x.member(x.Status.Leader).Load.NarrowLink {
		return
	}
	slices.Sort(cutOff)
	for _, name := range slices.Compact(cutOff) {
		r.add(NewFinding(kind.MountCutOff, name,
			fmt.Sprintf("MOUNT CUT OFF: %s reaches other nodes, but not the leader %s, so its calls wait or fail",
				name, x.Status.Leader),
			"check the firewall and the routes between that machine and the leader: a mount must reach all nodes"))
	}
	if r.has(kind.WritesFail, kind.MetadataFull, kind.DataUnavailable, kind.ReplicaLost) {
		return
	}
	for i := range x.Status.Sessions {
		m := &x.Status.Sessions[i]
		isCurrent := time.Duration(m.IdleMillis)*time.Millisecond < silentMountAfter
		if failed := m.Activity.FailedCalls; failed > 0 && isCurrent && m.Activity.LostFiles == 0 {
			r.add(NewFinding(kind.MountCallsFail, fmt.Sprint("session ", m.ID),
				fmt.Sprintf("CALLS FAIL at %s on %s: the cluster has not served %s of programs", m.Mount.Path, m.Mount.Host,
					printable.Plural(failed, "call")),
				"the mount's log says why; check that its machine reaches all nodes, also with large packets"))
		}
	}
}
