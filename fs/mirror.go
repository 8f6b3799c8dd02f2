package fs

import (
	"cmp"
	"context"
	"io"
	"slices"
	"time"
)

// Mirror says that a cluster is, or was, a copy of another one. "dfs mirror" keeps its progress here.
// The cluster itself uses it to refuse other writers, and snapshots and dumps of half a round.
type Mirror struct {
	Version uint64 // rises by one with each change; 0: the cluster has never been a mirror
	Role    MirrorRole
	// Writer is the Mount.Path of the sessions that may change files. It begins with MirrorWriterPrefix.
	Writer string

	Source string        // id of the other cluster
	Path   string        // the directory there that is the root here
	Since  Time          // when the cluster became a mirror
	Every  time.Duration // the intended time between two moments
	// Moment is the time of the source that the last whole round has copied; 0: there was none.
	Moment Time
	// Next is the moment of an unfinished round, or 0. Applying says that this round has all that it
	// needs from the source, and may have changed some of the files.
	Next     Time
	Applying bool

	// The other fields need feature level 15.

	// Checked is the last time at which the source is known to have had the files of Moment.
	Checked Time `json:",omitempty"`
	// BackupMark identifies the backup of Moment in the history of the source; 0: unknown.
	BackupMark Time `json:",omitempty"`
	// Damaged is a pointer, so that the type stays comparable. Use DamagedFiles and SetDamagedFiles.
	Damaged *[]UncopiedFile `json:",omitempty"`

	// Policies has those of the source, sorted by path, for a promotion. It needs feature level 16.
	// Use SourcePolicies and SetSourcePolicies.
	Policies *[]SourcePolicy `json:",omitempty"`
}

// SourcePolicy is the policy that a directory of a mirror has in the source.
type SourcePolicy struct {
	Path    string // in the mirror
	Policy  Policy
	Adopted Policy `json:",omitzero"` // the part that a promotion sets, and a demotion removes
}

// SourcePolicies returns a copy of the list in m.Policies.
func (m *Mirror) SourcePolicies() []SourcePolicy {
	if m.Policies == nil {
		return nil
	}
	return slices.Clone(*m.Policies)
}

// SetSourcePolicies replaces the list in m.Policies.
func (m *Mirror) SetSourcePolicies(list []SourcePolicy) {
	m.Policies = nil
	if len(list) > 0 {
		m.Policies = &list
	}
}

// UncopiedFile is a file whose data a mirror could not read from its source.
type UncopiedFile struct {
	Path   string // in the mirror; the end of it, if it is longer than UncopiedPathMax
	Ino    Ino    // in the source; 0: unknown, so the next round copies all files
	Blob   BlobID // one that could not be read; zero: the unfinished round mends or removes the file
	Before Time   // the mirror's last moment before the damage
}

// Bounds of Mirror.Damaged. While a round is applied, it lists the files of two moments.
const (
	UncopiedFilesMax = 1000 // of one moment
	UncopiedPathMax  = 256  // bytes
)

// DamagedFiles returns a copy of the list in m.Damaged.
func (m *Mirror) DamagedFiles() []UncopiedFile {
	if m.Damaged == nil {
		return nil
	}
	return slices.Clone(*m.Damaged)
}

// SetDamagedFiles replaces the list in m.Damaged.
func (m *Mirror) SetDamagedFiles(list []UncopiedFile) {
	m.Damaged = nil
	if len(list) > 0 {
		m.Damaged = &list
	}
}

// MirrorRole says what a mirror is doing.
type MirrorRole string

// The roles, in the order in which a cluster has them.
const (
	MirrorRewinding MirrorRole = "rewinding" // a former primary takes back its changes since Moment
	MirrorFollowing MirrorRole = "following"
	MirrorStopped   MirrorRole = "stopped"   // the source may have gone back in time
	MirrorResyncing MirrorRole = "resyncing" // the operator has allowed a round to replace all files
	MirrorPromoting MirrorRole = "promoting" // it finishes or drops its last round
	MirrorReverting MirrorRole = "reverting" // a promotion takes back a round that cannot be finished
	MirrorPromoted  MirrorRole = "promoted"  // it is an ordinary cluster again
)

// MirrorWriterPrefix begins the Mount.Path of the sessions of "dfs mirror".
const MirrorWriterPrefix = "dfs mirror "

// Active reports whether the cluster refuses all writers but the mirror's own.
func (m *Mirror) Active() bool { return m.Role != "" && m.Role != MirrorPromoted }

// Lag returns how long ago the source had the mirror's files, or the age of the mirror during its first
// round. A time in the future counts, too, so that a wrong clock cannot hide a mirror that has stopped.
func (m *Mirror) Lag(now Time) time.Duration {
	if !m.Active() {
		return 0
	}
	return time.Duration(now - cmp.Or(m.Checked, m.Moment, m.Since)).Abs()
}

// LagMax returns the Lag from which on an operator should look at the mirror.
func (m *Mirror) LagMax() time.Duration { return 2*m.Every + 5*time.Minute }

// DeltaRequest asks for the changes of the directory Path between the snapshots From and To. If
// From or To is "", an empty directory takes the place of that snapshot. To may be older than
// From.
type DeltaRequest struct {
	From, To, Path string
	// Again lists files whose whole content is wanted, changed or not. It needs feature level 15, and
	// is a pointer so that the type stays comparable.
	Again *[]Ino
}

// DeltaPresent in a DeltaRequest stands for the present files; in To, with all that programs wrote.
// It needs feature level 15. No snapshot can have this name.
const DeltaPresent = "/"

// Mirrors is what a cluster does as a mirror, or as the source of one.
type Mirrors interface {
	// Mirror returns the present record.
	Mirror(ctx context.Context) (Mirror, error)
	// SetMirror replaces the record, and ends the sessions that gain or lose the right to write. It may
	// be repeated. ErrConflict: m.Version is not the next one. ErrNotEmpty: a cluster with files would
	// begin to follow. ErrNotSupported: a node runs an older version of dfs.
	SetMirror(ctx context.Context, m Mirror) error
	// WriteDelta writes the changes between two snapshots, as command.Delta frames. ErrNotExist: a snapshot
	// is missing, or To lacks the path. ErrStale: in From, the path is not the same directory.
	WriteDelta(ctx context.Context, r DeltaRequest, to io.Writer) error
}
