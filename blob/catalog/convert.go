// The simulation is built without gRPC, which takes long to compile.

//go:build !seeded

package catalog

import (
	"cmp"
	"slices"
	"strings"
	"unicode/utf8"

	"dfs/blob/blobpb"
	"dfs/blob/blobrpc"
	"dfs/fs"
	"dfs/raftmeta/state"
)

func positionToPB(p Position) *blobpb.Position {
	return &blobpb.Position{Index: p.Index, Term: p.Term}
}

func positionFromPB(p *blobpb.Position) Position {
	return Position{Index: p.GetIndex(), Term: p.GetTerm()}
}

func convert[A, B any](list []A, f func(A) B) []B {
	out := make([]B, len(list))
	for i, a := range list {
		out[i] = f(a)
	}
	return out
}

var actions = []blobpb.Verdict_Action{
	Keep: blobpb.Verdict_KEEP, Commit: blobpb.Verdict_COMMIT, Drop: blobpb.Verdict_DROP,
	Surplus: blobpb.Verdict_SURPLUS, Unknown: blobpb.Verdict_UNKNOWN,
}

func verdictToPB(v Verdict) *blobpb.Verdict {
	p := &blobpb.Verdict{Action: actions[v.Action], Registered: v.Registered, Compress: v.Compress, Class: v.Class}
	if v.Action == Surplus || v.Class != "" {
		p.Blob = blobrpc.InfoToPB(v.Blob)
	}
	return p
}

// verdictFromPB converts a verdict. An action that only a newer version knows becomes Keep.
func verdictFromPB(p *blobpb.Verdict) Verdict {
	action := max(Action(slices.Index(actions, p.GetAction())), Keep)
	v := Verdict{Action: action, Registered: p.GetRegistered(), Compress: p.GetCompress(), Class: p.GetClass()}
	if v.Action == Surplus || v.Class != "" {
		v.Blob = blobrpc.InfoFromPB(p.GetBlob())
	}
	return v
}

func blobFromPB(p *blobpb.BlobReply) *Blob {
	if p.GetBlob() == nil {
		return nil
	}
	b := &Blob{BlobInfo: blobrpc.InfoFromPB(p.GetBlob())}
	if s := p.GetStripe(); s != nil {
		b.Stripe = &Stripe{Data: int(s.GetData()), Blobs: convert(s.GetBlobs(), blobrpc.InfoFromPB), Sums: s.GetSums()}
	}
	return b
}

// squashedSuffix follows the role of a caller with a Squash. A node of an older version ignores the fields
// of the Squash, and would let the caller use the sessions of an unrestricted certificate with its name.
const squashedSuffix = " with a squash"

func callerToPB(c fs.Owner) *blobpb.Caller {
	s := c.Scope.Squash
	if s.On() {
		c.Role += squashedSuffix
	}
	p := &blobpb.Caller{Name: c.Name, Role: c.Role, Subtree: c.Scope.Subtree, ReadOnly: c.Scope.ReadOnly,
		SquashAll: s.All, SquashUid: s.UID, SquashGid: s.GID}
	if !utf8.ValidString(p.Subtree) { // no path has a NUL, so an older node refuses this caller
		p.Subtree, p.RawSubtree = "/\x00", []byte(p.Subtree)
	}
	return p
}

func callerFromPB(c *blobpb.Caller) fs.Owner {
	role := strings.TrimSuffix(c.GetRole(), squashedSuffix)
	subtree := cmp.Or(string(c.GetRawSubtree()), c.GetSubtree())
	return fs.Owner{Name: c.GetName(), Role: role, Scope: fs.Scope{Subtree: subtree, ReadOnly: c.GetReadOnly(),
		Squash: fs.Squash{All: c.GetSquashAll(), UID: c.GetSquashUid(), GID: c.GetSquashGid()}}}
}

// overviewToPB does not set the position and the version.
func overviewToPB(o *Overview) *blobpb.OverviewReply {
	p := &blobpb.OverviewReply{MinReplicas: uint32(o.MinReplicas), Revoked: o.Revoked, Removed: o.Removed,
		CompressChanged:      o.CompressChanged,
		RepairBytesPerSecond: o.Repair.BytesPerSecond, RepairPausedUntil: int64(o.Repair.PausedUntil)}
	p.Retired = o.Retired
	for _, id := range o.Known {
		p.Known = append(p.Known, id[:])
	}
	if c := o.Config; c != nil {
		p.Config = &blobpb.Config{Cluster: c.Cluster, Replicas: uint32(c.Replicas), MinReplicas: uint32(c.MinReplicas),
			InlineMax: uint32(c.InlineMax), SessionTimeout: c.SessionTimeout, Created: int64(c.Created)}
	}
	for _, n := range o.Nodes {
		p.Nodes = append(p.Nodes, &blobpb.Node{Id: string(n.ID), Addr: n.Addr, Zone: n.Zone, Draining: n.Draining,
			Witness: n.Witness})
	}
	return p
}

func overviewFromPB(p *blobpb.OverviewReply) *Overview {
	o := &Overview{At: positionFromPB(p.GetAt()), MinReplicas: int(p.GetMinReplicas()), Revoked: p.GetRevoked(),
		Removed: p.GetRemoved(), CompressChanged: p.GetCompressChanged(),
		Repair: fs.RepairSettings{BytesPerSecond: p.GetRepairBytesPerSecond(), PausedUntil: fs.Time(p.GetRepairPausedUntil())}}
	o.Retired = p.GetRetired()
	for _, id := range p.GetKnown() {
		if len(id) == fs.TokenHashSize {
			o.Known = append(o.Known, fs.CertificateID(id))
		}
	}
	if c := p.GetConfig(); c != nil {
		o.Config = &state.Config{Cluster: c.GetCluster(), Replicas: int(c.GetReplicas()), MinReplicas: int(c.GetMinReplicas()),
			InlineMax: int(c.GetInlineMax()), SessionTimeout: c.GetSessionTimeout(), Created: fs.Time(c.GetCreated())}
	}
	for _, n := range p.GetNodes() {
		o.Nodes = append(o.Nodes, fs.NodeInfo{ID: fs.NodeID(n.GetId()), Addr: n.GetAddr(), Zone: n.GetZone(),
			Draining: n.GetDraining(), Witness: n.GetWitness()})
	}
	return o
}
