package diagnosis

import (
	"slices"
	"strings"

	"dfs/cmd/internal/diagnosis/kind"
	"dfs/fs"
)

// The name of a directory, a file or a mount point can be a secret of its user. Only operators see
// these private paths. The paths of the nodes' disks and of backup places are not private.

// hiddenPath stands for a private path.
const hiddenPath = "(hidden)"

// namesPath reports whether the subject of a finding or an event contains a private path.
func namesPath(name, subject string) bool {
	return subject != "/" && slices.Contains([]*kind.Kind{kind.PolicyReplicas, kind.PolicyCode, kind.PolicyClass,
		kind.RestoreUnfinished, kind.MountCutOff}, kind.Named(name))
}

// PublicSubject returns the subject, or "" if it contains a private path.
func (f *Finding) PublicSubject() string {
	if namesPath(f.Name, f.Subject) {
		return ""
	}
	return f.Subject
}

// WithoutPaths returns the evidence that others than operators may see. It lacks private paths,
// quotas and policies, so no finding that follows from it can name them. The root's policy stays,
// because it says how many replicas the cluster needs.
func (x *Examination) WithoutPaths() *Examination {
	public := *x
	public.FullQuotas, public.quotasErr = nil, nil
	public.Policies = slices.DeleteFunc(slices.Clone(x.Policies), func(q fs.Quota) bool { return q.Path != "/" })
	public.Status, public.Nodes = StatusWithoutPaths(x.Status), slices.Clone(x.Nodes)
	for i := range public.Nodes {
		public.Nodes[i].Status = StatusWithoutPaths(public.Nodes[i].Status)
	}
	return &public
}

// StatusWithoutPaths returns a copy of a status without private paths. s may be nil.
func StatusWithoutPaths(s *fs.Status) *fs.Status {
	if s == nil {
		return nil
	}
	public := *s
	public.Restores, public.Mirror.Policies = nil, nil
	public.Mirror.Path = hide(s.Mirror.Path)
	damaged := s.Mirror.DamagedFiles()
	for i := range damaged {
		damaged[i].Path = hiddenPath
	}
	public.Mirror.SetDamagedFiles(damaged)
	public.Standing = slices.DeleteFunc(slices.Clone(s.Standing), func(e fs.HistoryEntry) bool {
		return namesPath(e.Name, e.Subject)
	})
	public.Sessions = slices.Clone(s.Sessions)
	for i := range public.Sessions {
		m := &public.Sessions[i].Mount
		m.Path, m.Subtree = hide(m.Path), hide(m.Subtree)
	}
	public.CutOffMounts = slices.Clone(s.CutOffMounts)
	for i, name := range public.CutOffMounts {
		public.CutOffMounts[i] = hide(name)
	}
	return &public
}

// hide replaces the path at the end of a text. The names of gateways and commands contain none.
func hide(text string) string {
	if before, _, hasPath := strings.Cut(text, "/"); hasPath {
		return before + hiddenPath
	}
	return text
}
