package rest

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

type route struct {
	method   string
	selector string   // the query parameter that selects this route; empty: none
	params   []string // other query parameters that are allowed
	statuses []int    // HTTP statuses of its replies, besides those that every request can get
	serve    func(*call) error
}

// routes lists everything that is served under Prefix. openapi.yaml describes the same for clients.
var routes = []route{
	{"GET", "", nil, []int{200, 206, 304, 409, 412, 416}, (*call).get},
	{"HEAD", "", nil, []int{200, 304, 409, 412}, (*call).get},
	{"PUT", "", nil, []int{201, 204, 408, 409, 412, 413, 507}, (*call).put},
	{"DELETE", "", nil, []int{204, 409, 412}, (*call).remove},
	{"DELETE", "recursive", nil, []int{204, 409, 412, 501}, (*call).removeTree},
	{"GET", "list", []string{"limit", "cursor"}, []int{200, 304, 409, 412}, (*call).list},
	{"HEAD", "list", []string{"limit", "cursor"}, []int{200, 304, 409, 412}, (*call).list},
	{"GET", "replicas", nil, []int{200, 304, 409, 412}, (*call).replicas},
	{"GET", "usage", []string{"depth", "limit", "order", "by_user", "retained"}, []int{200, 409, 501}, (*call).usage},
	{"GET", "readlink", nil, []int{200, 409}, (*call).readlink},
	{"POST", "symlink", nil, []int{201, 409, 412, 507}, (*call).symlink},
	{"PUT", "mkdir", nil, []int{201, 409, 412, 507}, (*call).mkdir},
	{"POST", "mkdir", nil, []int{201, 409, 412, 507}, (*call).mkdir},
	{"PUT", "rename", nil, []int{204, 409, 412, 507}, (*call).rename},
	{"POST", "rename", nil, []int{204, 409, 412, 507}, (*call).rename},
	{"POST", "empty_trash", nil, []int{202, 409, 501}, (*call).emptyTrash},
	{"POST", "clone", []string{"progress"}, []int{200, 201, 409, 507}, (*call).clone},
	{"POST", "restore", []string{"tree", "progress"}, []int{200, 201, 409, 412, 507}, (*call).restore},
}

// hasBody reports whether requests have a body: only the upload of a file has one.
func (rt *route) hasBody() bool { return rt.method == http.MethodPut && rt.selector == "" }

// operation is the route's name in metrics.
func (rt *route) operation() string { return cmp.Or(rt.selector, strings.ToLower(rt.method)) }

// findRoute returns the route of a request. It refuses unknown query parameters: a mistyped "?lsit"
// must not read or write the file instead. It also refuses a malformed query, of which URL.Query
// would return only the valid parts.
func findRoute(r *http.Request) (*route, error) {
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return nil, newError(http.StatusBadRequest, "invalid", "bad query: "+err.Error())
	}
	var methods []string
	selector := selectorOf(query)
	for i := range routes {
		rt := &routes[i]
		if rt.selector != selector {
			continue
		}
		methods = append(methods, rt.method)
		if rt.method != r.Method {
			continue
		}
		for _, key := range slices.Sorted(maps.Keys(query)) {
			if key != rt.selector && !slices.Contains(rt.params, key) {
				return nil, newError(http.StatusBadRequest, "invalid", fmt.Sprintf("unknown query parameter %q", key))
			}
			if len(query[key]) > 1 {
				return nil, newError(http.StatusBadRequest, "invalid", fmt.Sprintf("query parameter %q is given twice", key))
			}
		}
		return rt, nil
	}
	e := newError(http.StatusMethodNotAllowed, "method_not_allowed", r.Method+" is not allowed here")
	e.header = http.Header{"Allow": {strings.Join(methods, ", ")}}
	return nil, e
}

// selectorOf returns the query parameter that selects the route; empty if there is none.
func selectorOf(query map[string][]string) string {
	for i := range routes {
		if s := routes[i].selector; s != "" && len(query[s]) > 0 {
			return s
		}
	}
	return ""
}
