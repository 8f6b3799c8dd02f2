package vfs

import (
	"cmp"
	"context"
	"fmt"
	"sync"

	"dfs/blob"
	"dfs/fs"
	"dfs/fs/vfs/blobreader"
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
	if f.ReadOnly() {
		return 0, fs.ErrReadOnly
	}
	if !f.tasks.Run(func() { used, err = f.repack(ctx, list) }) {
		return 0, fs.ErrClosed
	}
	return used, err
}

func (f *FS) repack(ctx context.Context, list []state.MappedExtent) (used uint64, err error) {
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
	b.Copies = mostReplicas(list, s.Replicas)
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
	o := f.client.CommitOrAbort(ctx, s, s.Tx(id, remaps(list, b.ID), []fs.BlobInfo{b.Info(nodes)}))
	if o.Err != nil {
		return 0, o.Err
	}
	for _, result := range o.Result.Results {
		used += result.N
	}
	return used, cmp.Or(fs.FromCode(o.Result.Err), unread)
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
// order.
func remaps(list []state.MappedExtent, id fs.BlobID) (ops []fs.Op) {
	var last *fs.Remap
	end := uint64(0)
	for _, e := range list {
		if last == nil || last.Ino != e.Ino {
			last = &fs.Remap{Ino: e.Ino, Blob: id, BlobOff: end}
			ops = append(ops, last)
		}
		last.From = append(last.From, e.Extent)
		end += e.Len
	}
	return ops
}
