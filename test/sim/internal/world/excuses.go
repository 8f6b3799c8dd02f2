package world

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/raftmeta/state"
	"dfs/test/must"
	"dfs/test/sim/internal/cluster"
	"dfs/test/sim/internal/model"
)

// This file decides which errors and losses the faults of a run explain. Each rule follows
// docs/guarantees.md.

var errDied = errors.New("the process of the mount has died")

// refusals are the errors that the model judges.
var refusals = map[fs.Code]model.Errors{fs.CodeNotExist: model.NotExist, fs.CodeStale: model.NotExist,
	fs.CodeExist: model.Exist, fs.CodeNotDir: model.NotDir, fs.CodeIsDir: model.IsDir, fs.CodeNotEmpty: model.NotEmpty,
	fs.CodeLoop: model.Loop}

// classify sets the outcome of a call that has failed, and fails the run if nothing explains the error.
func (c *caller) classify(k *call) {
	code := fs.CodeOf(k.err)
	if k.handle != nil && (code == fs.CodeFenced || code == fs.CodeStale || code == fs.CodeAccess) {
		k.handle.broken = true
	}
	switch {
	case k.err == errDied, k.ctx.Err() != nil && (errors.Is(k.err, context.Canceled) || fs.MayRetry(k.err)),
		code == fs.CodeFenced && (c.hasLostSession(k) || c.hasRiskedLock(k)),
		isTimeout(k.err) && (c.excuse("time-out", c.mayTimeOut(k)) || c.excuse("unreachable blob", c.mayLackBlob(k))):
		k.Unknown = true
	case c.isAboutLoss(k), c.isRefusedByFeature(k),
		code == fs.CodeCorrupt && c.excuse("stranded copy", c.needsStrandedCopy(k)):
		k.Refusal = model.Other
	case refusals[code] != 0 && k.ino == 0:
		k.Refusal = refusals[code]
	case refusals[code] == model.NotExist && (k.handle == nil || c.hasLostSession(k) || c.isLostFile(k.ino) ||
		c.wasOpenInSuspension(k.handle)):
		k.Refusal = model.NotExist
		c.history.Names(&k.Call, func(t *model.Tree) { t.Use(model.Ino(k.ino)) })
		c.files = slices.DeleteFunc(c.files, func(ino fs.Ino) bool { return ino == k.ino })
		c.dirs = slices.DeleteFunc(c.dirs, func(ino fs.Ino) bool { return ino == k.ino })
	default:
		c.failf("error %q: nothing explains #%d, %s: %v", fs.FromCode(code), k.ID, k.text, k.err)
	}
}

func isTimeout(err error) bool {
	return errors.Is(err, fs.ErrUnavailable) || errors.Is(err, context.DeadlineExceeded)
}

// Excused begins the keys of Env.Reached that count the uses of excuses.
const Excused = "excused "

// excuse counts an excuse if it applies.
func (w *world) excuse(what string, applies bool) bool {
	if applies {
		w.Reached[Excused+what]++
	}
	return applies
}

// opTimeout is the default of vfs.Config.OpTimeout.
const opTimeout = 30 * time.Second

// mayTimeOut reports whether a call has waited for its whole time, and faults explain a third of
// that. The rest may pass in attempts that have begun during a fault. Faults of other mounts count,
// because the call may need their leases.
func (w *world) mayTimeOut(k *call) bool {
	limit := opTimeout
	if k.step == "compact" { // it has half of the time for its reads
		limit /= 2
	}
	return time.Since(k.began) >= limit && w.Delayed(nil, k.began) >= limit/3
}

// mayLackBlob reports whether a call has failed for a blob that a fault has kept from the mount. Such
// calls need not wait. They may share a request that has failed just before a stall.
func (m *mount) mayLackBlob(k *call) bool {
	since := k.began.Add(-longStallMax)
	return strings.Contains(k.err.Error(), " blob ") && m.link.BlobFailedAt.After(since) &&
		m.Delayed(&m.link, since.Add(-either(m.world, manyNodes, avoidedMax, 0))) > 0
}

const strandedRead = Excused + "stranded copy"

// needsStrandedCopy reports whether a call has failed for a blob whose sound copy is unlisted, and on a
// disk that is away. Its listed copies are damaged then, and no node can know of the other one.
func (w *world) needsStrandedCopy(k *call) bool {
	return w.nodes != nil && slices.ContainsFunc(w.nodes.Stranded(k.began.Add(-longStallMax)), func(id fs.BlobID) bool {
		return strings.Contains(k.err.Error(), "get blob "+id.String()+" (")
	})
}

// aftermath is for how long after a fault the leader may still give up on a session.
func (w *world) aftermath() time.Duration { return 2*w.sessionTimeout() + 5*time.Second }

// isDisturbed reports whether faults have held the mount up for so long that it may have missed a
// deadline of its session since some time.
func (m *mount) isDisturbed(since time.Time) bool {
	return m.Delayed(&m.link, since.Add(-m.aftermath())) >= m.sessionTimeout()/3
}

// mayBeSilent reports whether the leader may have gone on without the mount since some time.
func (m *mount) mayBeSilent(since time.Time) bool {
	isCutOff := !m.proc.conn.IsAttached() || m.Delayed(&m.link, since.Add(-m.sessionTimeout())) >= m.sessionTimeout()/2
	return isCutOff && m.isDisturbed(since)
}

// later returns t, or the time after d if that is later.
func later(t time.Time, d time.Duration) time.Time { return time.Now().Add(max(time.Until(t), d)) }

// hasLostSession reports whether the session has ended under which a call began or its file was opened.
func (m *mount) hasLostSession(k *call) bool {
	return m.ended[k.session] != 0 || k.handle != nil && m.ended[k.handle.session] != 0 ||
		k.source != nil && m.ended[k.source.session] != 0
}

// isLostFile reports whether the creation of an inode is lost, or has arrived under another number.
func (m *mount) isLostFile(ino fs.Ino) bool {
	return !m.history.Stored[model.Ino(ino)] &&
		(m.renumbered[ino] || slices.ContainsFunc(m.losses, func(l loss) bool { return l.ino == ino }))
}

// isAboutLoss reports whether a call returns the error of a loss: as one that reports losses, or because
// it has waited for the flush.
func (m *mount) isAboutLoss(k *call) bool {
	return slices.ContainsFunc(m.losses, func(l loss) bool {
		isReported := k.reports && (k.ino == 0 || k.ino == l.ino || k.ino == l.dir || k.source != nil)
		return l.code == fs.CodeOf(k.err) && (l.at > k.Begin || isReported)
	})
}

// avoidedMax is for how long after a fault a mount may avoid a storage node that works: a lost
// request times out, and then the node's longest cool-down passes.
const avoidedMax = 10*time.Second + 15*time.Second

func (m *mount) isRefusedByFeature(k *call) bool {
	switch fs.CodeOf(k.err) {
	case fs.CodeQuota:
		return k.atQuota
	case fs.CodeCrossDevice:
		return k.began.Before(m.limits.borderUntil)
	case fs.CodeNoSpace:
		return !m.link.NoSpaceAt.Before(k.began)
	case fs.CodeAccess:
		return m.mayBeOutOfReach(k)
	case fs.CodeStale: // the next session may not see the file, or the source of a copy is gone
		return (m.isSubtree() || k.source != nil) && m.hasLostSession(k) || k.source != nil && m.isLostFile(k.source.Ino())
	case fs.CodeAborted: // the leader has refused an earlier attempt, whose reply is lost
		return k.contested && m.Delayed(&m.link, k.began) > 0
	case fs.CodeUnavailable:
		return k.allCopies && m.nodes != nil && m.Delayed(&m.link, k.began.Add(-avoidedMax)) > 0
	case fs.CodeNotSupported:
		return m.plan.Has(oldLevel)
	case fs.CodeConflict, fs.CodeBusy:
		return k.contested || slices.ContainsFunc(k.guards, m.isBroken)
	}
	return false
}

// isBroken reports whether a file has another Version than a precondition demands, or lacks the name.
func (w *world) isBroken(g vfs.Guard) bool {
	if g.Name != (fs.Name{}) {
		a, err := w.View().Lookup(g.Name.Dir, g.Name.Name)
		return err != nil || a.Ino != g.Ino
	}
	a, err := w.View().Getattr(g.Ino)
	return err != nil || a.Version != g.Version
}

// limitWatch knows until when the cluster has had quotas, and borders that a link or rename cannot cross.
type limitWatch struct{ quotaUntil, borderUntil time.Time }

func (l *limitWatch) update(v state.View) {
	follow := func(until *time.Time, exists bool) {
		if exists {
			*until = time.Now().AddDate(1, 0, 0)
		} else if time.Until(*until) > 0 {
			*until = time.Now()
		}
	}
	follow(&l.quotaUntil, len(must.Get(v.Quotas(fs.QuotaID{}, 1, false))) > 0)
	follow(&l.borderUntil, must.Get(v.HasBorders()) || must.Get(v.QuotaScanning()))
}

// loss is a report of lost changes.
type loss struct {
	ino    fs.Ino
	dir    fs.Ino // whose fsync reports it, too; 0: the mount knows none
	code   fs.Code
	at     model.Moment
	synced model.Moment // mount.synced at that time
}

const lossReported = "fault loss reported"

func (m *mount) noteCause() { m.history.Causes[m.id] = append(m.history.Causes[m.id], m.tick()) }

// noteLoss fails the run unless the mount had unsynced changes of the inode, and a fault can have lost them.
func (m *mount) noteLoss(ino fs.Ino, err error) {
	m.Notef(m.link.Name, "LOSS of inode %d: %v", ino, err)
	m.Reached[lossReported]++
	m.recovers.Announce()
	now := m.tick()
	i := slices.IndexFunc(m.calls, func(k *call) bool {
		return k.Mount == m.id && k.changes && (k.End == 0 || k.End > m.synced) && (k.ino == 0 || k.ino == ino)
	})
	if i < 0 {
		m.failf("false loss: mount %s had no unsynced changes of inode %d: %v", m.link.Name, ino, err)
	}
	oldest := m.calls[i]
	causes := m.history.Causes[m.id]
	if errors.As(err, new(*vfs.Conflict)) {
		m.Reached[conflictReported]++
		if !m.mayConflict() {
			m.failf("false conflict: nothing was in the way of mount %s for inode %d: %v", m.link.Name, ino, err)
		}
	} else if len(causes) == 0 || !m.mayLose(ino, fs.CodeOf(err), oldest) {
		m.failf("loss by %q: no fault explains why mount %s has lost changes of inode %d", fs.FromCode(fs.CodeOf(err)), m.link.Name, ino)
	}
	// Other mounts miss the changes from the end of the session on, long before this one reports them.
	cause := cmp.Or(m.unseen[ino], m.hiddenSince(m.proc.Session()), causes[len(causes)-1])
	if l := m.owed(); l != nil {
		cause = min(cause, l.Begin)
	}
	delete(m.unseen, ino)
	m.losses = append(m.losses, loss{ino, either(m.world, noLog, 0, m.reached[ino].Dir), fs.CodeOf(err), now, m.synced})
	m.history.Losses = append(m.history.Losses, model.Loss{Span: model.Span{Begin: cause, End: now}, Mount: m.id, Ino: model.Ino(ino)})
}

// mayLose reports whether the guarantees allow a loss with an error. oldest is the first unsynced change.
func (m *mount) mayLose(ino fs.Ino, why fs.Code, oldest *call) bool {
	switch why {
	case fs.CodeFenced:
		return m.hasLostSession(oldest) && (!m.hasLog() || ino == m.mappedFile)
	case fs.CodeNoSpace:
		isFull := !m.link.FullSince.IsZero() && time.Since(m.link.FullSince) >= cluster.FullAfter
		isGateway := m.isWriteThrough() && !m.plan.Has(courteous)
		return (isFull || isGateway) && oldest.began.Before(m.link.NoSpaceAt) ||
			slices.ContainsFunc(m.refusedOps, func(r refusedOp) bool { return r.code == why && r.at > oldest.Begin })
	case fs.CodeQuota, fs.CodeCrossDevice:
		mayRefuse := why == fs.CodeCrossDevice || m.plan.Has(oldLevel)
		return mayRefuse && oldest.began.Before(m.limited) && m.isDisturbed(oldest.began) // the mount may have been away
	case fs.CodeAccess:
		isLinked := slices.ContainsFunc(m.calls, func(k *call) bool { return k.linked == ino })
		if m.hasWorkOutOfReach(oldest) && (isLinked || m.isDisturbed(oldest.began)) { // it may have been away
			return true
		}
	}
	isGone := why == fs.CodeStale || why == fs.CodeNotExist || why == fs.CodeAccess && m.isSubtree()
	return m.excuse("loss after a loss", isGone && (m.isLostFile(ino) || m.hasLostSession(oldest)) ||
		slices.ContainsFunc(m.refusedOps, func(r refusedOp) bool { return r.code == why && r.at > oldest.Begin && r.followsLoss }))
}

// refusedOp is an acknowledged operation that the cluster has refused.
type refusedOp struct {
	code        fs.Code
	at          model.Moment
	followsLoss bool // it uses an inode that has lost changes since the last sync
}

func (m *mount) noteRefusedOp(op fs.Op, code fs.Code) {
	e := op.Effects()
	used := slices.Clone(e.Changes)
	for _, n := range e.Names {
		child, _ := m.View().Child(n.Dir, n.Name) // the directory may be lost
		used = append(used, child)
	}
	m.refusedOps = append(m.refusedOps, refusedOp{code, m.tick(), slices.ContainsFunc(m.losses, func(l loss) bool {
		return l.at > m.synced && (slices.Contains(used, l.ino) || code == fs.CodeLoop) // a loop depends on all ancestors
	})})
}
