package vfs

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"dfs/blob"
	"dfs/fs"
	"dfs/fs/vfs/blobreader"
	"dfs/fs/vfs/session"
	"dfs/raftmeta/state"
)

// Repack copies parts of files into one new blob, and has the files use the copies. Readers and
// writers are not disturbed, and bytes that change meanwhile are left alone; see fs.Remap. The list
// is in the order of inodes and offsets, and has at most fs.BlobMax bytes. Repack returns how many
// bytes are in the new blob and used. After an error it may still happen.
//
// If some of the parts cannot be read, Repack copies the others, and returns an error as well. It
// returns ErrUnavailable if the new blob would have fewer replicas than the old ones.
func (f *FS) Repack(ctx context.Context, list []state.MappedExtent) (used uint64, err error) {
	return f.RepackWith(ctx, list, 0)
}

// RepackWith is Repack for a new blob that must have at least so many replicas. Otherwise inline
// data needs only the minimum of a write.
func (f *FS) RepackWith(ctx context.Context, list []state.MappedExtent, replicas int) (used uint64, err error) {
	if f.ReadOnly() {
		return 0, fs.ErrReadOnly
	}
	if !f.tasks.Run(func() { used, err = f.repack(ctx, list, replicas) }) {
		return 0, fs.ErrClosed
	}
	return used, err
}

func (f *FS) repack(ctx context.Context, list []state.MappedExtent, replicas int) (used uint64, err error) {
	ctx, cancel := context.WithTimeout(ctx, f.cfg.OpTimeout)
	defer cancel()
	defer context.AfterFunc(f.tasks.Context(), cancel)()
	list, data, unread := f.readAll(ctx, list)
	if unread != nil {
		unread = fmt.Errorf("copy parts of files: %w", unread)
	}
	if len(list) == 0 {
		return 0, unread
	}
	s, err := f.client.AwaitSession(ctx)
	if err != nil {
		return 0, err
	}
	b := blob.New(s.NextBlob(), data)
	b.Copies = max(replicas, mostReplicas(list, s.Replicas))
	b.Class = f.classOf(ctx, &list[0])
	id := s.Begin()
	nodes, err := f.writer.Stage(ctx, s, id, b, 1)
	if err != nil {
		s.End(id)
		return 0, err
	}
	if len(nodes) < b.Copies {
		s.End(id)
		return 0, fmt.Errorf("only %d nodes have stored the copy of data that %d nodes have; is a storage node down or full? %w",
			len(nodes), b.Copies, fs.ErrUnavailable)
	}
	used, err = f.commitCopies(ctx, s, id, b.Info(nodes), list, replicas)
	return used, cmp.Or(err, unread)
}

// remapInlineBytes is how much inline data one transaction moves. A Remap contains that data, and small
// fsyncs wait behind it in the log.
const remapInlineBytes = 128 << 10

// commitCopies maps parts of files to the blob with their copies, which is staged under id.
func (f *FS) commitCopies(ctx context.Context, s *session.Session, id fs.TxID, b fs.BlobInfo,
	list []state.MappedExtent, replicas int) (used uint64, _ error) {
	staged, off := []fs.BlobInfo{b}, uint64(0)
	for {
		n, bytes := nextStep(list)
		o := f.client.CommitOrAbort(ctx, s, s.Tx(id, remaps(list[:n], b.ID, off), staged))
		if o.Err != nil {
			return used, o.Err
		}
		if o.Result.Err == fs.CodeStale && staged == nil { // programs have replaced all that was mapped to the blob
			return f.repack(ctx, list, replicas)
		}
		for _, result := range o.Result.Results {
			used += result.N
		}
		if list = list[n:]; len(list) == 0 || o.Result.Err != fs.CodeOK {
			return used, fs.FromCode(o.Result.Err)
		}
		id, staged, off = s.Begin(), nil, off+bytes
	}
}

// nextStep returns how many parts the next transaction moves, and their length. Data leaves a blob only
// in the transaction that proves the replicas of the new one.
func nextStep(list []state.MappedExtent) (n int, bytes uint64) {
	fromBlobs := slices.ContainsFunc(list, func(e state.MappedExtent) bool { return !e.Inline() })
	for ; n < len(list) && (fromBlobs || int(bytes) < remapInlineBytes); n++ {
		bytes += list[n].Len
	}
	return n, bytes
}

// classOf returns the class of disks for the copy of an extent; "": any.
func (f *FS) classOf(ctx context.Context, e *state.MappedExtent) string {
	switch {
	case !e.Inline():
		return cmp.Or(e.Stored.WantedClass, e.Stored.Class()) // a task from another node has no policy
	case !f.client.Nodes.Limited():
		return ""
	}
	r, _ := f.client.Reserve(ctx, &fs.Addition{Ino: e.Ino}, fs.Return{}) // reserves nothing; the class is only a hint
	return r.Class
}

// mostReplicas returns how many replicas the best replicated blob of the list has. A blob in a
// stripe has one, but is as safe as if it had those of its policy, or the usual number.
func mostReplicas(list []state.MappedExtent, usual int) (most int) {
	for _, e := range list {
		if !e.Inline() {
			most = max(most, len(e.Stored.Replicas))
			if e.Stored.InStripe() {
				most = max(most, usual, e.Stored.Policy.Replicas)
			}
		}
	}
	return most
}

// readAll returns those parts of files that can be read, and their bytes, one directly after the
// other. failed is the first error of the other parts.
func (f *FS) readAll(ctx context.Context, all []state.MappedExtent) (list []state.MappedExtent, data []byte, failed error) {
	ctx, cancel := context.WithTimeout(ctx, f.cfg.OpTimeout/2) // the other half is for storing the copy
	defer cancel()
	pieces := make([]blobreader.Piece, len(all))
	end := uint64(0)
	for i, e := range all {
		if !e.Inline() {
			pieces[i].Info = e.Stored.BlobInfo
		}
		pieces[i].Extent = e.Extent
		pieces[i].Off = end // in the copy
		end += e.Len
	}
	if end > fs.BlobMax {
		return nil, nil, fmt.Errorf("%d bytes do not fit in a blob: %w", end, fs.ErrTooLarge)
	}
	data = make([]byte, end)
	errs := make([]error, len(all))
	var reads sync.WaitGroup
	for i := range pieces {
		reads.Go(func() { errs[i] = f.reader.Fill(ctx, data, 0, pieces[i:i+1], nil) })
	}
	reads.Wait()
	n := 0
	for i, p := range pieces {
		if errs[i] != nil {
			failed = cmp.Or(failed, errs[i])
			continue
		}
		list = append(list, all[i])
		n += copy(data[n:], data[p.Off:p.End()])
	}
	return list, data[:n], failed
}

// remaps returns one operation for each file of the list, whose bytes a blob contains in that
// order from an offset on.
func remaps(list []state.MappedExtent, id fs.BlobID, off uint64) (ops []fs.Op) {
	var last *fs.Remap
	for _, e := range list {
		if last == nil || last.Ino != e.Ino {
			last = &fs.Remap{Ino: e.Ino, Blob: id, BlobOff: off}
			ops = append(ops, last)
		}
		last.From = append(last.From, e.Extent)
		off += e.Len
	}
	return ops
}
