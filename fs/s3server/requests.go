package s3server

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gofiber/fiber/v3"
	"github.com/versity/versitygw/s3api/controllers"
	"github.com/versity/versitygw/s3api/middlewares"
	"github.com/versity/versitygw/s3api/utils"
	"github.com/versity/versitygw/s3err"

	"dfs/fs/internal/load"
)

// The library ignores the headers and query parameters that it does not know, and conditions that
// it cannot parse. screen looks at each request first, so that none is carried out in part.

// extras are the parts of a request that the library does not pass to its backend.
type extras struct {
	ifMatch, ifNoneMatch *string           // for the destination of a copy, and for a new multipart upload
	ifRange              string            // of a download
	sourceOwner          string            // the expected owner of the bucket from which is copied
	user                 map[string]string // x-amz-meta-… in the query of a presigned URL
	encoding             encoding          // of a listing
	hasToken             bool              // a listing has a continuation token, which may be empty
	host                 host
	deletion             fiber.Ctx // of a DeleteObjects, else nil
	request              fiber.Ctx
	load                 *load.Request // nil until the sender is known
	confirmed            bool          // access.ConfirmSession has succeeded

	amendments []func(fiber.Ctx) // for the parts of a reply that the library does not take from its backend
}

type extrasKey struct{}

func extrasOf(ctx context.Context) *extras {
	if x, ok := ctx.Value(extrasKey{}).(*extras); ok {
		return x
	}
	return &extras{}
}

// amend has the reply to a request changed after the library has written it.
func amend(ctx context.Context, change func(fiber.Ctx)) {
	x := extrasOf(ctx)
	x.amendments = append(x.amendments, change)
}

func setHeader(ctx context.Context, name, value string) {
	amend(ctx, func(c fiber.Ctx) { c.Set(name, value) })
}

// middleware returns the handler that runs around the library's.
func middleware(domain string, accounts *iam) fiber.Handler {
	screened := controllers.WrapMiddleware(func(c fiber.Ctx) error { return screen(c, domain, accounts) }, nil, nil)
	return func(c fiber.Ctx) error {
		x := &extras{user: map[string]string{}, request: c}
		c.Locals(extrasKey{}, x)
		defer func() { x.load.End(c.Response().StatusCode()) }()
		err := screened(c)
		for _, change := range x.amendments {
			change(c)
		}
		return err
	}
}

// screen refuses a request that asks for something which would have no effect, and collects its
// extras.
func screen(c fiber.Ctx, domain string, accounts *iam) (err error) {
	x, query := extrasOf(c.RequestCtx()), c.Request().URI().QueryArgs()
	if x.host, err = hostOf(c, domain); err != nil {
		return err
	}
	x.ifRange, x.sourceOwner = c.Get("If-Range"), c.Get("X-Amz-Source-Expected-Bucket-Owner")
	x.ifMatch, x.ifNoneMatch = utils.ParsePreconditionMatchHeaders(c)
	if query.Has("delete") && selects(c, "delete") {
		x.deletion = c
	}
	x.encoding, x.hasToken = encoding(c.Query("encoding-type")), query.Has("continuation-token")
	if x.encoding != "" && x.encoding != "url" {
		return invalidArgument("encoding-type must be url")
	}
	reads, honoured := c.Method() == http.MethodGet || c.Method() == http.MethodHead, honouredConditions(c)
	for key, text := range c.Request().Header.All() {
		name, value := strings.ToLower(string(key)), string(text)
		err := cmp.Or(checkFeature(name, value), checkCondition(name, value, honoured, reads), checkChecksum(name, value))
		if err != nil {
			return err
		}
	}
	for key, text := range query.All() {
		name, value := strings.ToLower(string(key)), string(text)
		if user, ok := strings.CutPrefix(name, "x-amz-meta-"); ok {
			x.user[user] = value
		} else if selects(c, string(key)) {
			continue
		} else if err := checkParameter(name, value, reads); err != nil {
			return err
		}
	}
	return limitBody(c, accounts)
}

// checkChecksum refuses a checksum that no content can have, with the same code as any other wrong
// one. name is in lower case.
func checkChecksum(name, value string) error {
	algorithm, ok := strings.CutPrefix(name, "x-amz-checksum-")
	c := checksum{Algorithm: utils.HashType(algorithm)}
	c.Value, _, _ = strings.Cut(value, "-")
	if ok && slices.Contains(algorithms, c.Algorithm) && !utils.IsValidChecksum(c.Value, c.name()) {
		return s3err.APIError{Code: "BadDigest", HTTPStatusCode: http.StatusBadRequest,
			Description: name + " is not a checksum of this algorithm in base64."}
	}
	return nil
}

// missingFeatures are the beginnings of the names of headers and form fields that ask for what
// files do not have. Some values ask for nothing.
var missingFeatures = []struct {
	prefix   string
	harmless []string
	why      string
}{
	{"x-amz-server-side-encryption", nil, "objects cannot be encrypted one by one; encrypt them in the client"},
	{"x-amz-copy-source-server-side-encryption", nil, "objects cannot be encrypted one by one; encrypt them in the client"},
	{"x-amz-object-lock-", []string{"off"}, "objects cannot be locked; snapshots keep old versions"},
	{"x-amz-bucket-object-lock-", []string{"false"}, "objects cannot be locked; snapshots keep old versions"},
	{"x-amz-acl", []string{"private", "bucket-owner-read", "bucket-owner-full-control"},
		"the permissions of the files decide who has access"},
	{"x-amz-grant-", nil, "the permissions of the files decide who has access"},
	{"x-amz-tagging", []string{"copy", "replace"}, "objects have no tags"}, // the values are for x-amz-tagging-directive
	{"x-amz-website-redirect-location", nil, "buckets are no websites"},
	{"x-amz-write-offset-bytes", nil, "send the whole object"},
	{"x-amz-rename-source", nil, "copy the object, and delete the original"},
}

// checkFeature refuses a header or form field that asks for a missing feature. name is in lower
// case.
func checkFeature(name, value string) error {
	for _, row := range missingFeatures {
		if strings.HasPrefix(name, row.prefix) && value != "" && !slices.Contains(row.harmless, strings.ToLower(value)) {
			return notImplemented(name, row.why)
		}
	}
	return nil
}

// checkForm is checkFeature for an upload from an HTML form, which the library parses after screen.
func checkForm(ctx context.Context) error {
	form, _ := ctx.Value(string(utils.ContextKeyObjectPostResult)).(middlewares.PostObjectResult)
	for name, value := range form.Fields {
		if name == "acl" || name == "tagging" {
			name = "x-amz-" + name
		}
		if err := checkFeature(name, value); err != nil {
			return err
		}
	}
	return nil
}

func notImplemented(what, why string) error {
	return s3err.APIError{Code: "NotImplemented", Description: what + " is not supported: " + why + ".",
		HTTPStatusCode: http.StatusNotImplemented}
}

func invalidArgument(text string) error {
	return s3err.APIError{Code: "InvalidArgument", Description: text + ".", HTTPStatusCode: http.StatusBadRequest}
}

func invalidRequest(text string) error {
	return s3err.APIError{Code: "InvalidRequest", Description: text + ".", HTTPStatusCode: http.StatusBadRequest}
}

// honouredConditions returns the headers with a condition or a range that a request's operation
// obeys.
func honouredConditions(c fiber.Ctx) (names []string) {
	query, method := c.Request().URI().QueryArgs(), c.Method()
	isUpload := query.Has("uploadId")
	if method == http.MethodGet || method == http.MethodHead {
		names = []string{"if-none-match", "if-modified-since", "if-range", "range"} // the whole reply is always right
		if isObject(c) && !isUpload && !query.Has("attributes") && !query.Has("tagging") {
			names = append(names, "if-match", "if-unmodified-since")
		}
		return names
	}
	switch {
	case !isObject(c):
		return nil
	case method == http.MethodDelete && isUpload:
		return []string{"x-amz-if-match-initiated-time"}
	case method == http.MethodDelete:
		return []string{"if-match", "x-amz-if-match-size", "x-amz-if-match-last-modified-time"}
	case method == http.MethodPost || !isUpload:
		names = []string{"if-match", "if-none-match"}
	}
	if method == http.MethodPut && c.Get("X-Amz-Copy-Source") != "" {
		names = append(names, "x-amz-copy-source-if-match", "x-amz-copy-source-if-none-match",
			"x-amz-copy-source-if-modified-since", "x-amz-copy-source-if-unmodified-since")
		if isUpload {
			names = append(names, "x-amz-copy-source-range")
		}
	}
	return names
}

// checkCondition refuses a header with a condition or a range, unless it is honoured and the
// library can parse it. name is in lower case.
func checkCondition(name, value string, honoured []string, reads bool) error {
	kind := strings.TrimPrefix(strings.TrimPrefix(name, "x-amz-"), "copy-source-")
	if kind != "if" && !strings.HasPrefix(kind, "if-") && (value == "" || kind != "range" && kind != "content-range") {
		return nil
	}
	if !slices.Contains(honoured, name) {
		return notImplemented(name, "this operation would ignore it")
	}
	valid := true
	switch kind {
	case "if-match":
		valid = strings.Trim(value, `"`) != ""
	case "if-none-match":
		valid = reads || strings.Trim(value, `"`) != "" && !strings.Contains(value, ",") && !strings.HasPrefix(value, "W/")
	case "if-match-size":
		_, err := strconv.ParseInt(value, 10, 64)
		valid = err == nil
	case "if-unmodified-since": // the library ignores a time in the future, for which it holds
		_, notHTTP := time.Parse(time.RFC1123, value)
		_, notISO := time.Parse(time.RFC3339, value)
		valid = notHTTP == nil || notISO == nil
	case "if-modified-since", "if-match-last-modified-time", "if-match-initiated-time":
		valid = reads || utils.ParsePreconditionDateHeader(value) != nil
	}
	if !valid {
		return invalidArgument(name + " is malformed, or is a time in the future")
	}
	return nil
}

// selects reports whether the library chooses the operation of a change by a query parameter.
func selects(c fiber.Ctx, key string) bool {
	switch key {
	case "uploadId":
		return isObject(c)
	case "uploads":
		return isObject(c) && c.Method() == http.MethodPost
	case "partNumber":
		return isObject(c) && c.Method() == http.MethodPut
	case "delete":
		return !isObject(c) && c.Method() == http.MethodPost
	}
	return false
}

// isObject reports whether a request has a key after the bucket.
func isObject(c fiber.Ctx) bool {
	path := strings.Trim(c.Path(), "/")
	return strings.Contains(path, "/") || path != "" && extrasOf(c.RequestCtx()).host.bucket != ""
}

// unknownReads are the operations that S3 selects by a query parameter and the library does not
// know, in lower case. It would reply with the object, or with a listing.
var unknownReads = []string{"torrent", "session", "abac", "metadataconfiguration", "metadatatable", "annotation"}

// parameters are the other query parameters that a change may have, in lower case. The library
// would take a request with an unknown one for an upload or a deletion of the object or bucket
// itself.
var parameters = []string{
	// SDKs repeat these headers.
	"content-type", "content-length", "content-disposition", "content-encoding", "content-language", "cache-control",
	"awsaccesskeyid", "signature", "expires", // signatures of version 2, which the library refuses
	"x-amz-algorithm", "x-amz-credential", "x-amz-date", "x-amz-expires", "x-amz-signedheaders", "x-amz-signature",
	"x-amz-security-token", "x-amz-content-sha256", "x-amz-user-agent", "x-amz-sdk-checksum-algorithm",
	"x-amz-checksum-algorithm", "x-amz-acl", "x-amz-storage-class",
}

// checkParameter refuses a query parameter that would be ignored. Presigned URLs have headers among
// them. name is in lower case.
func checkParameter(name, value string, reads bool) error {
	if err := checkFeature(name, value); err != nil {
		return err
	}
	switch {
	case name == "versionid":
		return checkVersion(value)
	case slices.Contains(unknownReads, name):
	case name == "x-amz-expires" && strings.HasPrefix(value, "-"): // the signer's deadline had passed
		return s3err.GetAPIError(s3err.ErrExpiredPresignRequest)
	case reads && name != "x-amz-expected-bucket-owner", slices.Contains(parameters, name), strings.HasPrefix(name, "response-"):
		return nil
	case name == "x-amz-checksum-crc32" && value == "AAAAAA==": // SDKs presign that of an empty body
		return nil
	case strings.HasPrefix(name, "x-amz-"):
		return notImplemented(name+" in the query", "send it as a header")
	case strings.HasPrefix(name, "x-"): // for logs, such as x-id
		return nil
	}
	return notImplemented("The parameter "+name, "buckets and objects do not have this setting or operation")
}

// checkVersion refuses all versions but the one that an object has in a bucket without versioning.
func checkVersion(id string) error {
	if id != "" && id != nullVersion {
		return invalidArgument("Invalid version id: objects have no versions")
	}
	return nil
}
