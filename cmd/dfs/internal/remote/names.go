package remote

import (
	"net/url"
	"path"
	"strings"
	"unicode/utf8"

	"dfs/fs/rest"
)

// exactName returns the name of an entry with all its bytes. The node replaces those that are not
// UTF-8 in Name, but not in Href.
func exactName(e *rest.Entry) string {
	name, err := url.PathUnescape(path.Base(e.Href))
	if err != nil || strings.ToValidUTF8(name, string(utf8.RuneError)) != e.Name {
		return e.Name
	}
	return name
}
