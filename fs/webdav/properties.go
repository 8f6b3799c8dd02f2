package webdav

import (
	"context"
	"encoding/json"
	"encoding/xml"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"

	"golang.org/x/net/webdav"

	"dfs/fs"
)

// Clients can give a file properties of their own ("dead" ones in RFC 4918). Windows stores file
// attributes in this way. They are in an extended attribute of the file, as a JSON list of
// webdav.Property.
const propertiesXattr = "user.webdav.properties"

func decode(text []byte) map[xml.Name]webdav.Property {
	found := map[xml.Name]webdav.Property{}
	var list []webdav.Property
	if json.Unmarshal(text, &list) != nil {
		return found // there is none, or somebody else has written it
	}
	for _, p := range list {
		found[p.XMLName] = p
	}
	return found
}

// storedProperties returns the propertiesXattr of a file. One that the user may not read shows none, and
// so does one that a rename has just replaced: the library would leave it out of the listing.
func (q *request) storedProperties(ctx context.Context, a *fs.Attr) ([]byte, error) {
	text, err := q.tree.Xattr(ctx, a, propertiesXattr)
	if errors.Is(err, fs.ErrAccess) || errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return text, err
}

// DeadProps implements webdav.DeadPropsHolder.
func (f *download) DeadProps() (_ map[xml.Name]webdav.Property, err error) {
	q := f.request
	if q.lastProps != f.name { // the library asks twice
		q.stored, err = q.storedProperties(f.ctx, &f.attr)
	}
	props := decode(q.stored)
	q.addLockProperties(f.name, props)
	return props, q.failed(f.name, err)
}

// propertiesAsked is the body of a PROPFIND. If both fields are nil, it asks for all properties.
type propertiesAsked struct {
	Some  *struct{} `xml:"prop"`
	Names *struct{} `xml:"propname"`
}

// addLockProperties adds lockdiscovery, which the library lacks, and supportedlock, for which it
// does not know shared locks. The library prefers a dead property to its own value.
//
// It would list the name supportedlock twice, though. For all properties it calls DeadProps twice,
// first for the names and then for the values, so only the second call gets that property.
func (q *request) addLockProperties(name string, props map[xml.Name]webdav.Property) {
	add := func(local, value string) {
		name := xml.Name{Space: "DAV:", Local: local}
		props[name] = webdav.Property{XMLName: name, InnerXML: []byte(value)}
	}
	active := &strings.Builder{}
	for _, l := range q.locks.on(q.by.absolute(name)) {
		active.WriteString(q.activeLock(&l))
	}
	add("lockdiscovery", active.String())
	if q.asked.Some != nil || q.asked.Names == nil && q.lastProps == name {
		add("supportedlock", supportedLocks)
	}
	q.lastProps = name
}

func (f *download) Patch(patches []webdav.Proppatch) (changed []webdav.Propstat, err error) {
	update := func(old []byte) ([]byte, error) {
		props := decode(old)
		if changed = patch(props, patches); len(props) == 0 {
			return nil, nil
		}
		return json.Marshal(slices.Collect(maps.Values(props)))
	}
	q, a := f.request, f.attr
	for range openTries {
		if err = q.tree.UpdateXattr(f.ctx, a.Ino, propertiesXattr, q.pre, update); !errors.Is(err, fs.ErrNotExist) {
			return changed, q.failed(f.name, err)
		}
		if a, err = q.find(f.ctx, f.name); err != nil { // an upload may have replaced the file
			return nil, q.failed(f.name, err)
		}
	}
	return nil, q.failed(f.name, fs.ErrBusy)
}

// patch applies changes to props, and returns which properties they were.
func patch(props map[xml.Name]webdav.Property, patches []webdav.Proppatch) []webdav.Propstat {
	changed := webdav.Propstat{Status: http.StatusOK}
	for _, one := range patches {
		for _, p := range one.Props {
			changed.Props = append(changed.Props, webdav.Property{XMLName: p.XMLName})
			if one.Remove {
				delete(props, p.XMLName)
			} else {
				props[p.XMLName] = p
			}
		}
	}
	return []webdav.Propstat{changed}
}
