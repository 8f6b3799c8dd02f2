package world

import (
	"errors"
	"slices"

	"dfs/fs"
	"dfs/test/must"
	"dfs/test/sim/internal/model"
)

// image is a copy of a file or tree in the committed state.
type image struct {
	fs.Attr
	name              fs.Name // zero at the top
	xattr, capability int
	content           []tag
	children          []*image
}

// image returns nil if the inode does not exist.
func (w *world) image(ino fs.Ino) *image {
	v := w.View().Whole()
	a, err := v.Getattr(ino)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	im := &image{Attr: must.Get(a, err)}
	if value, err := v.Getxattr(ino, xattrName); err == nil {
		im.xattr = int(value[0])
	}
	if value, err := v.Getxattr(ino, fs.CapabilityXattr); err == nil {
		im.capability = int(value[0])
	}
	if a.Type == fs.TypeRegular {
		im.content = w.blocks.decode(w.content(must.Get(v.Layout(ino, 0, fs.SizeMax))))
	}
	if a.IsDir() {
		list, _ := v.Readdir(ino, 0, fs.ReaddirMax) // a removed directory has no entries
		for _, e := range list.Entries {
			child := w.image(e.Attr.Ino)
			child.name = fs.Name{Dir: ino, Name: e.Name}
			im.children = append(im.children, child)
		}
	}
	return im
}

// bytesOf returns a blob without delay, or nil if it has been deleted.
func (w *world) bytesOf(b fs.BlobInfo) []byte {
	if w.nodes != nil {
		return w.nodes.Bytes(&b)
	}
	return w.Store.Bytes(&b)
}

func (w *world) hasBlobs(l *fs.Layout) bool {
	return !slices.ContainsFunc(l.Blobs, func(b fs.BlobInfo) bool { return w.bytesOf(b) == nil })
}

// content returns the committed bytes of a file, without a mount.
func (w *world) content(l *fs.Layout) []byte {
	content := make([]byte, l.Attr.Size)
	for _, e := range l.Extents {
		if !e.Inline() {
			i := slices.IndexFunc(l.Blobs, func(b fs.BlobInfo) bool { return b.ID == e.Blob })
			e.Data = w.bytesOf(l.Blobs[i])[e.BlobOff:][:e.Len]
		}
		copy(content[e.Off:], e.Data)
	}
	return content
}

// all returns the image and everything below it.
func (im *image) all() []*image {
	list := []*image{im}
	for _, child := range im.children {
		list = append(list, child.all()...)
	}
	return list
}

// isCopyOf compares two trees, apart from their inode numbers.
func (im *image) isCopyOf(o *image) bool {
	return im.Type == o.Type && im.Mode == o.Mode && im.UID == o.UID && im.Mtime == o.Mtime && im.xattr == o.xattr &&
		slices.Equal(im.content, o.content) &&
		slices.EqualFunc(im.children, o.children, func(a, b *image) bool { return a.name.Name == b.name.Name && a.isCopyOf(b) })
}

// sawCommitted records that a call has made the committed state of a file current. im may be nil.
func (w *world) sawCommitted(k *model.Call, im *image) {
	if im == nil {
		return
	}
	w.Notef("log", "#%d has %v, xattr %d %v", k.ID, w.showAttr(im.Attr), im.xattr, im.content)
	content := values(im.content)
	w.history.SeeCommitted(k, model.Ino(im.Ino), func(f *model.File) {
		w.seeAttr(f, im.Attr)
		f.See(model.Xattr, model.Is(im.xattr))
		f.See(model.Capability, model.Is(im.capability))
		f.Read(0, blocksMax, content)
	})
}

// sawTree is sawCommitted for a tree that must have all names, too.
func (w *world) sawTree(k *model.Call, top *image) {
	for _, im := range top.all() {
		found := map[string]model.Ino{}
		for _, child := range im.children {
			found[child.name.Name] = model.Ino(child.Ino)
		}
		w.sawCommitted(k, im)
		if im.IsDir() {
			w.history.Names(k, func(t *model.Tree) { t.List(model.Ino(im.Ino), found) })
		}
	}
}
