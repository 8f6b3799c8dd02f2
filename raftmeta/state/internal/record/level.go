package record

import (
	"errors"
	"fmt"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/command"
)

// A feature level says which rules of the state machine apply. It is a part of the state, so that
// all nodes change a rule at the same log entry; see DESIGN.md, "Feature levels".
const (
	// LevelInodeVersions makes the Version of an inode a counter of this inode. Before, Versions
	// came from one counter of the whole cluster.
	LevelInodeVersions = 1

	// LevelPlacement adds command.DrainNode and fs.Remap. A mount cannot ask for more than
	// Config.Replicas replicas of its blobs any more.
	LevelPlacement = 2

	// LevelForgetReplicas makes command.RemoveNode leave the node in the lists of replicas, from
	// which command.ForgetReplicas removes it in steps. It also adds command.SkipIDs.
	LevelForgetReplicas = 3

	// LevelSnapshots adds the commands for snapshots, and fs.XattrSetFlags.
	LevelSnapshots = 4

	// levelAccounts adds the commands for accounts and for revoked certificates.
	levelAccounts = 5

	// LevelStripes adds command.MakeStripe and command.DissolveStripe.
	LevelStripes = 6

	// LevelPolicies adds command.SetPolicy and command.SetBlobPolicies.
	LevelPolicies = 7
	// LevelStorageOnly allows members that do not hold the metadata.
	LevelStorageOnly = 7

	// LevelSnapshotOrigins adds command.MakeSnapshot and command.ExpireSnapshot.
	LevelSnapshotOrigins = 8
	// LevelSnapshotPolicies applies policies to the blobs of snapshots, and to blobs that are
	// cloned from a snapshot after the last policy has gone.
	LevelSnapshotPolicies = 8
	// LevelFlushMounts says that every leader can flush the mounts for a backup.
	LevelFlushMounts = 8
	// LevelAccountRemovals adds command.RemoveAccountAt; see fs.Account.CertificatesFrom.
	LevelAccountRemovals = 8

	// LevelAbsences adds command.MarkAbsence.
	LevelAbsences = 9

	// LevelTrash keeps deleted files for a while, and adds the removal of whole trees.
	LevelTrash = 10

	// LevelGroupQuotas adds command.SetQuota for groups.
	LevelGroupQuotas = 11
	// LevelSquash adds sessions whose certificates have an fs.Squash.
	LevelSquash = 11

	// LevelSuspensions adds command.Suspend.
	LevelSuspensions = 12
	// LevelOverdraft adds command.Tx.Acknowledged. From this level on, a new hard link also charges
	// the file to the quota of its directory, if all its names are under that quota.
	LevelOverdraft = 12

	// LevelRepair adds the replica index, command.IndexReplicas and command.SetRepair.
	LevelRepair = 13

	// LevelMirrors adds command.SetMirror.
	LevelMirrors = 14

	// LevelVoidVotes adds command.VoidVotes and fs.Tx.StagedAfter.
	LevelVoidVotes = 15
	// LevelNamelessCharges charges a file without a name to the quota of the directory it was made in.
	LevelNamelessCharges = 15
	// LevelExtraCharges charges a file to all quota trees in which it has names; see ExtraCharge.
	LevelExtraCharges = 15
	// LevelFreeingReports changes no rule. From it on, all nodes report fs.Load.DiskFreeingBytes.
	LevelFreeingReports = 15
	// LevelManyLeases changes no rule. From it on, all nodes accept fs.ManyLeasesMax leases of a session.
	LevelManyLeases = 15
	// LevelSnapshotSlots uses the slots of removed snapshots again; see fs.SnapshotID.Slot. It also
	// allocates no inode numbers above fs.InoMax, which would reach into the slot.
	LevelSnapshotSlots = 15
	// LevelUnusedStripes ends a stripe in the command that unmaps its last byte.
	LevelUnusedStripes = 15
	// LevelBoundedSearches limits the records that one command.QuotaScan, or the clones from snapshots
	// in one transaction, may search.
	LevelBoundedSearches = 15
	// LevelBoundedDepth limits the directories above a name that a rename or a command.PruneTree reads.
	LevelBoundedDepth = 15
	// LevelPruneKeepsCtime keeps the ctime of a file that was changed through another name after its tree was removed.
	LevelPruneKeepsCtime = 15
	// LevelTreeScans lists the inodes whose policies have changed, and adds SetBlobPolicies.Again.
	LevelTreeScans = 15
	// LevelChangeLogs adds the records of type BlobChanges.
	LevelChangeLogs = 15
	// LevelNameHints sets Inode.NameCookie and ParentCount.Cookies.
	LevelNameHints = 15
	// LevelSortedTrash adds the keys of the kind TrashOlder.
	LevelSortedTrash = 15
	// LevelDiffBatches changes no rule. From it on, all nodes understand a batch in an fs.DiffPosition.
	LevelDiffBatches = 15
	// LevelMirrorChecks adds BackupMarks and the last fields of fs.Mirror and fs.DeltaRequest, and refuses
	// snapshots of half a round.
	LevelMirrorChecks = 15
	// LevelBackups adds command.NoteBackup.
	LevelBackups = 15
	// LevelRateLimits adds command.SetRateLimit.
	LevelRateLimits = 15
	// LevelActors adds fs.Tx.Actors and command.WithOperator, and keeps the fs.Deleter of each name in the trash.
	LevelActors = 15
	// LevelTails adds fs.SetTail and command.FreeTail.
	LevelTails = 15
	// LevelQuotaChecks adds fs.VersionWithoutQuota.
	LevelQuotaChecks = 15
	// LevelSuspensionNumbers gives each suspension a number; see Suspension.
	LevelSuspensionNumbers = 15

	// LevelTags stores records and commands in the tagged form, if they have a tagged field.
	LevelTags = 16
	// LevelDowngrades changes no rule of the state machine. At this level, every node can serve
	// fs.LockDowngrade.
	LevelDowngrades = 16
	// LevelUploads adds fs.Announce and fs.KeepContent. Data that moves between files needs no room in a quota.
	LevelUploads = 16
	// LevelHistory adds command.NoteHistory. From it on, all nodes count a removal without further nodes.
	LevelHistory = 16
	// LevelEmptyings lets each request to empty the trash use up a cookie.
	LevelEmptyings = 16
	// LevelSteadySnapshots hides the changes of a command from its own reads of snapshots.
	LevelSteadySnapshots = 16
	// LevelHolds adds command.SetSnapshotHold.
	LevelHolds = 16
	// LevelCodedWaste adds the record CodedWaste.
	LevelCodedWaste = 16
	// LevelWitnesses adds Node.Witness.
	LevelWitnesses = 16
	// LevelClasses adds the classes and ages of fs.Policy, command.MarkAge, AgeBlobs, SetClasses
	// and IndexUncoded.
	LevelClasses = 16

	// levelNameChecks adds fs.CheckName.
	levelNameChecks = 17

	// LevelHistoryIndex sets Snapshot.Indexed in new snapshots.
	LevelHistoryIndex = 18
	// LevelCheckBackups adds fs.BackupStatus.CheckBackups.
	LevelCheckBackups = 18
	// LevelAlerts adds fs.HistoryEntry.Seen, command.PutDocument and fs.Doubted.Copies.
	LevelAlerts = 18
	// LevelPacking changes no rule. From it on, the leader moves small files to blobs.
	LevelPacking = 18
	// LevelMovedHistory keeps only the overwritten part of an extent in the history, lets fs.Remap
	// move the bytes of snapshots, and adds command.AnchorSnapshot.
	LevelMovedHistory = 18

	// levelAccountUsers adds fs.Account.User.
	levelAccountUsers = 19
	// LevelTrashOwners adds fs.Actor.Process, fs.EmptyTrash and personal values of fs.XattrTrash. A
	// squashed session clones from the past only what it may write.
	LevelTrashOwners = 19
	// LevelMachines adds command.AddCertificates, command.SetGateway and command.PutToken.Maker. From
	// then on only gateways get the secrets of accounts.
	LevelMachines = 19
	// LevelWholeSearches lets no search through the names of a file end at a bound with the answer
	// "no": neither the scope check of a bound session, nor the search for the quota tree with all names.
	LevelWholeSearches = 19
	// LevelBackupHosts lets the first command.NoteBackup that names the host of a place take over the
	// entry that has only its path.
	LevelBackupHosts = 19
	// LevelLockNotes adds command.NoteLocks.
	LevelLockNotes = 19
	// LevelPromises adds fs.Promise.
	LevelPromises = 19
	// LevelLastCommits adds CommittedKey.
	LevelLastCommits = 19

	// NewestLevel is the newest feature level that this version of dfs knows.
	NewestLevel = levelAccountUsers
)

// ErrTooOld means that the state, or the log, has a feature level that this version of dfs does not
// know. The node must stop.
var ErrTooOld = errors.New("this version of dfs is too old for the cluster: install the newer version that the other nodes run")

func CheckLevel(level uint64) error {
	if level > NewestLevel {
		return fmt.Errorf("the metadata has feature level %d, and this node knows levels up to %d: %w",
			level, NewestLevel, ErrTooOld)
	}
	return nil
}

// CheckKnown returns ErrNotSupported if an older node in the cluster may not know a command. Such a
// node would stop at it, so the leader must not write the command to the log. level returns the
// feature level of the cluster.
func CheckKnown(cmd command.Command, level func() (uint64, error)) error {
	needs := uint64(0)
	// partial: nodes of all versions know the other commands
	switch m := cmd.(type) {
	case *command.Tx:
		if m.Acknowledged {
			needs = LevelOverdraft
		}
		if m.StagedAfter != 0 {
			needs = LevelVoidVotes
		}
		if len(m.Actors) > 0 {
			needs = LevelActors
		}
		if slices.ContainsFunc(m.Actors, func(a fs.ActorRun) bool { return a.Process != 0 }) {
			needs = LevelTrashOwners
		}
		for _, op := range m.Ops {
			needs = max(needs, levelOf(op))
		}
	case *command.PutNode:
		if m.Node.Witness {
			needs = LevelWitnesses
		}
	case *command.DrainNode:
		needs = LevelPlacement
	case *command.CreateSnapshot, *command.RemoveSnapshot, *command.ScheduleSnapshots:
		needs = LevelSnapshots
	case *command.PutToken:
		if m.Maker != "" {
			needs = LevelMachines
		}
	case *command.PutAccount:
		needs = levelAccounts
		if m.Account.User != "" {
			needs = levelAccountUsers
		}
	case *command.ResetAccount, *command.RemoveAccount, *command.RevokeCertificate, *command.RestoreCertificate:
		needs = levelAccounts
	case *command.MakeStripe, *command.DissolveStripe:
		needs = LevelStripes
	case *command.SetPolicy:
		needs = LevelPolicies
		if m.Policy.HasClasses() {
			needs = LevelClasses
		}
	case *command.MarkAge, *command.AgeBlobs, *command.SetClasses, *command.IndexUncoded:
		needs = LevelClasses
	case *command.SetBlobPolicies:
		needs = LevelPolicies
		if m.Again {
			needs = LevelTreeScans
		}
	case *command.MakeSnapshot, *command.ExpireSnapshot:
		needs = LevelSnapshotOrigins
	case *command.RemoveAccountAt:
		needs = LevelAccountRemovals
	case *command.MarkAbsence:
		needs = LevelAbsences
	case *command.IndexReplicas, *command.SetRepair:
		needs = LevelRepair
	case *command.SetMirror:
		needs = LevelMirrors
		if command.IsLongMirror(&m.Mirror) {
			needs = LevelMirrorChecks
		}
		if m.Policies != nil {
			needs = LevelClasses
		}
	case *command.VoidVotes:
		needs = LevelVoidVotes
	case *command.FreeTail:
		needs = LevelTails
	case *command.SetRateLimit:
		needs = LevelRateLimits
	case *command.NoteHistory:
		needs = LevelHistory
		if slices.ContainsFunc(m.Entries, func(e fs.HistoryEntry) bool { return e.Seen != fs.Gravity{} }) {
			needs = LevelAlerts
		}
	case *command.AddCertificates, *command.SetGateway:
		needs = LevelMachines
	case *command.NoteLocks:
		needs = LevelLockNotes
	case *command.PutDocument:
		needs = LevelAlerts
	case *command.SetSnapshotHold:
		needs = LevelHolds
	case *command.AnchorSnapshot:
		needs = LevelMovedHistory
	case *command.NoteBackup:
		needs = LevelBackups
		if m.CheckBackups != 0 {
			needs = LevelCheckBackups
		}
	case *command.Suspend:
		needs = LevelSuspensions
	case *command.TendTrash, *command.PruneTree:
		needs = LevelTrash
	case *command.SetQuota:
		if m.Of.Group {
			needs = LevelGroupQuotas
		}
	case *command.OpenSession:
		if m.Owner.Scope.Squash.On() {
			needs = LevelSquash
		}
	}
	if needs == 0 {
		return nil
	}
	now, err := level()
	if err == nil && now < needs {
		err = fmt.Errorf("this needs feature level %d, and the cluster has level %d "+
			"until all its nodes run the new version of dfs: %w", needs, now, fs.ErrNotSupported)
	}
	return err
}

// levelOf returns the feature level that an operation needs before it may be written to the log.
func levelOf(op fs.Op) uint64 {
	switch op.(type) {
	case *fs.Create, *fs.Link, *fs.Unlink, *fs.Rmdir, *fs.Rename, *fs.Setattr, *fs.Write, *fs.Allocate, *fs.Clone,
		*fs.Setxattr, *fs.Removexattr, *fs.Check, *fs.UpdateAtime:
		return 0
	case *fs.RemoveTree, *fs.HoldSnapshot:
		return LevelTrash
	case *fs.Announce, *fs.KeepContent:
		return LevelUploads
	case *fs.EmptyTrash:
		return LevelTrashOwners
	case *fs.Promise:
		return LevelPromises
	case *fs.CheckName:
		return levelNameChecks
	case *fs.Remap: // the state machine checks LevelPlacement
		return 0
	default:
		panic(fmt.Sprintf("state: no feature level for %T", op))
	}
}

// ReadCounters reads the counters, and reports whether they exist. It returns ErrTooOld if the
// state has an unknown feature level. Every command reads the counters first, so none is applied by
// the wrong rules.
func ReadCounters(r Reader, n *Counters) (bool, error) {
	ok, err := Get(r, []byte(KeyCounters), n)
	if err == nil {
		err = CheckLevel(n.Level)
	}
	return ok, err
}
