package metarpc

import (
	"dfs/fs"
	"dfs/raftmeta/metapb"
)

// each converts a slice element by element. A nil slice stays nil.
func each[A, B any](in []A, f func(A) B) []B {
	if in == nil {
		return nil
	}
	out := make([]B, len(in))
	for i, a := range in {
		out[i] = f(a)
	}
	return out
}

func toTxID(t fs.TxID) *metapb.TxID {
	return &metapb.TxID{Session: uint64(t.Session), Seq: t.Seq}
}

func fromTxID(t *metapb.TxID) fs.TxID {
	return fs.TxID{Session: fs.SessionID(t.GetSession()), Seq: t.GetSeq()}
}

func toBlobID(b fs.BlobID) *metapb.BlobID {
	if b.IsZero() {
		return nil
	}
	return &metapb.BlobID{Session: uint64(b.Session), Counter: b.Counter}
}

func fromBlobID(b *metapb.BlobID) fs.BlobID {
	return fs.BlobID{Session: fs.SessionID(b.GetSession()), Counter: b.GetCounter()}
}

func toBlobInfo(b fs.BlobInfo) *metapb.BlobInfo {
	return &metapb.BlobInfo{Id: toBlobID(b.ID), Length: b.Length, Sum: b.Sum, Replicas: each(b.Replicas, toNodeID),
		WantedClass: b.WantedClass}
}

func fromBlobInfo(b *metapb.BlobInfo) fs.BlobInfo {
	return fs.BlobInfo{ID: fromBlobID(b.GetId()), Length: b.GetLength(), Sum: b.GetSum(),
		Replicas: each(b.GetReplicas(), fromNodeID), WantedClass: b.GetWantedClass()}
}

func toNodeID(n fs.NodeID) string   { return string(n) }
func fromNodeID(n string) fs.NodeID { return fs.NodeID(n) }
func toIno(i fs.Ino) uint64         { return uint64(i) }
func fromIno(i uint64) fs.Ino       { return fs.Ino(i) }
func toBytes(s string) []byte       { return []byte(s) }
func fromBytes(b []byte) string     { return string(b) }

func toAttr(a fs.Attr) *metapb.Attr {
	return &metapb.Attr{
		Ino: uint64(a.Ino), Type: uint32(a.Type), Mode: a.Mode, Nlink: a.Nlink, Uid: a.UID, Gid: a.GID, Rdev: a.Rdev,
		Size: a.Size, Used: a.Used,
		Atime: int64(a.Atime), Mtime: int64(a.Mtime), Ctime: int64(a.Ctime), Btime: int64(a.Btime),
		Version: a.Version, Parent: uint64(a.Parent),
	}
}

func fromAttr(a *metapb.Attr) fs.Attr {
	return fs.Attr{
		Ino: fs.Ino(a.GetIno()), Type: fs.FileType(a.GetType()), Mode: a.GetMode(), Nlink: a.GetNlink(),
		UID: a.GetUid(), GID: a.GetGid(), Rdev: a.GetRdev(), Size: a.GetSize(), Used: a.GetUsed(),
		Atime: fs.Time(a.GetAtime()), Mtime: fs.Time(a.GetMtime()), Ctime: fs.Time(a.GetCtime()), Btime: fs.Time(a.GetBtime()),
		Version: a.GetVersion(), Parent: fs.Ino(a.GetParent()),
	}
}

func toDirent(d fs.Dirent) *metapb.Dirent {
	return &metapb.Dirent{Name: []byte(d.Name), Cookie: uint64(d.Cookie), Attr: toAttr(d.Attr), NoXattrs: d.NoXattrs}
}

func fromDirent(d *metapb.Dirent) fs.Dirent {
	return fs.Dirent{Name: string(d.GetName()), Cookie: fs.Cookie(d.GetCookie()), Attr: fromAttr(d.GetAttr()),
		NoXattrs: d.GetNoXattrs()}
}

func toListing(l fs.Listing) *metapb.ReaddirReply {
	return &metapb.ReaddirReply{Entries: each(l.Entries, toDirent), End: uint64(l.End), Sorted: l.Sorted}
}

func fromListing(l *metapb.ReaddirReply) fs.Listing {
	return fs.Listing{Entries: each(l.GetEntries(), fromDirent), End: fs.Cookie(l.GetEnd()), Sorted: l.GetSorted()}
}

func toStatfs(s fs.Statfs) *metapb.StatfsReply {
	return &metapb.StatfsReply{TotalBytes: s.TotalBytes, FreeBytes: s.FreeBytes, Inodes: s.Inodes, InodesLimit: s.InodesLimit}
}

func fromStatfs(s *metapb.StatfsReply) fs.Statfs {
	return fs.Statfs{TotalBytes: s.GetTotalBytes(), FreeBytes: s.GetFreeBytes(), Inodes: s.GetInodes(),
		InodesLimit: s.GetInodesLimit()}
}

func toExtent(e fs.Extent) *metapb.Extent {
	return &metapb.Extent{Off: e.Off, Len: e.Len, Blob: toBlobID(e.Blob), BlobOff: e.BlobOff, Data: e.Data}
}

func fromExtent(e *metapb.Extent) fs.Extent {
	x := fs.Extent{Off: e.GetOff(), Len: e.GetLen(), Blob: fromBlobID(e.GetBlob()), BlobOff: e.GetBlobOff()}
	if data := e.GetData(); len(data) > 0 {
		x.Data = data
	}
	return x
}

// toLayout converts a layout. If its inline data does not fit into a message, it truncates the
// result and sets More. At least one extent remains, so that a caller who continues makes progress.
func toLayout(l *fs.Layout) *metapb.LayoutReply {
	extents, more := l.Extents, l.More
	data := 0
	for i := range extents {
		data += len(extents[i].Data)
		if data > layoutDataMax && i > 0 {
			more = extents[i].Off
			extents = extents[:i]
			break
		}
	}
	return &metapb.LayoutReply{Attr: toAttr(l.Attr), Extents: each(extents, toExtent), Blobs: each(l.Blobs, toBlobInfo),
		More: more, Index: l.Index}
}

func fromLayout(l *metapb.LayoutReply) *fs.Layout {
	return &fs.Layout{Attr: fromAttr(l.GetAttr()), Extents: each(l.GetExtents(), fromExtent),
		Blobs: each(l.GetBlobs(), fromBlobInfo), More: l.GetMore(), Index: l.GetIndex()}
}

func toActorRun(r fs.ActorRun) *metapb.ActorRun {
	return &metapb.ActorRun{From: uint32(r.From), Known: r.Known, Uid: r.UID, Account: []byte(r.Account),
		Process: r.Process}
}

func fromActorRun(r *metapb.ActorRun) fs.ActorRun {
	return fs.ActorRun{From: int(r.GetFrom()),
		Actor: fs.Actor{Known: r.GetKnown(), UID: r.GetUid(), Account: string(r.GetAccount()), Process: r.GetProcess()}}
}
