// Package rpcerr carries errors across gRPC, so that errors.Is and errors.As work on the client as
// on the server.
//
// A server's handler returns ToStatus(err), and a client returns FromStatus(err). errors.Is with
// the sentinels of fs, and errors.As with *fs.NotLeaderError, then find what the server's error
// wrapped. Errors of gRPC itself, such as a broken connection, a deadline or a message that is too
// large, also become fs errors.
//
// The status contains the fs code as a google.rpc.ErrorInfo, which any gRPC client can read.
package rpcerr

import (
	"context"
	"errors"
	"strconv"
	"strings"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"dfs/fs"
)

const (
	domain    = "dfs"
	leaderKey = "leader"
	// flushingKey marks an fs.ErrStillFlushing. An older version ignores it and sees an
	// fs.ErrUnavailable.
	flushingKey = "flushing"
	// foreignKey marks an fs.ErrForeignNode in the same way.
	foreignKey = "foreign"
	// textMax limits the length of the error's text, which is sent in a header.
	textMax = 1 << 10
)

// ToStatus converts a handler's error to a gRPC status. Nil stays nil.
func ToStatus(err error) error {
	if err == nil {
		return nil
	}
	code := fs.CodeOf(err)
	if code == fs.CodeInternal {
		if st := ofContext(err); st != nil {
			return st.Err()
		}
	}
	st := status.New(grpcCode(code), shorten(err.Error()))
	info := &errdetails.ErrorInfo{Domain: domain, Reason: strconv.Itoa(int(code))}
	if nl, ok := errors.AsType[*fs.NotLeaderError](err); ok {
		info.Metadata = map[string]string{leaderKey: nl.Leader}
	}
	if errors.Is(err, fs.ErrStillFlushing) {
		info.Metadata = map[string]string{flushingKey: "1"}
	}
	if errors.Is(err, fs.ErrForeignNode) {
		info.Metadata = map[string]string{foreignKey: "1"}
	}
	if with, err := st.WithDetails(info); err == nil {
		st = with // fails only for codes.OK, which grpcCode never returns
	}
	return st.Err()
}

// ofContext returns the status for a cancelled or expired context, and nil for any other error.
func ofContext(err error) *status.Status {
	switch {
	case errors.Is(err, context.Canceled):
		return status.New(codes.Canceled, shorten(err.Error()))
	case errors.Is(err, context.DeadlineExceeded):
		return status.New(codes.DeadlineExceeded, shorten(err.Error()))
	}
	return nil
}

// FromStatus converts the error of a gRPC call back to what the server passed to ToStatus, or to an
// fs error if gRPC itself failed. Nil stays nil. An expired deadline is both fs.ErrTimeout and
// context.DeadlineExceeded.
func FromStatus(err error) error {
	if err == nil {
		return nil
	}
	st, ok := status.FromError(err)
	if !ok {
		return err // not from gRPC: the call was never sent
	}
	for _, d := range st.Details() {
		if info, ok := d.(*errdetails.ErrorInfo); ok && info.Domain == domain {
			return &remoteError{text: st.Message(), cause: cause(info)}
		}
	}
	return &remoteError{text: plain(st.Message()), cause: transport(st.Code())}
}

// Unreached converts an error of gRPC itself to an fs.ErrUnavailable, whatever its code.
func Unreached(s *status.Status) error {
	return &remoteError{text: plain(s.Message()), cause: fs.ErrUnavailable}
}

// plain removes the text that gRPC adds around a dialer's error.
func plain(text string) string {
	if inner, ok := strings.CutPrefix(text, `connection error: desc = "transport: Error while dialing: `); ok {
		return strings.TrimSuffix(inner, `"`)
	}
	return text
}

// cause returns the fs error that the server's error wrapped.
func cause(info *errdetails.ErrorInfo) error {
	n, err := strconv.ParseUint(info.Reason, 10, 8)
	if err != nil || n == uint64(fs.CodeOK) {
		return fs.ErrInternal // no version of dfs sends this
	}
	if leader, ok := info.Metadata[leaderKey]; ok && fs.Code(n) == fs.CodeNotLeader {
		return &fs.NotLeaderError{Leader: leader}
	}
	if _, ok := info.Metadata[flushingKey]; ok && fs.Code(n) == fs.CodeUnavailable {
		return fs.ErrStillFlushing
	}
	if _, ok := info.Metadata[foreignKey]; ok && fs.Code(n) == fs.CodeUnavailable {
		return fs.ErrForeignNode
	}
	return fs.FromCode(fs.Code(n))
}

// transport returns the fs error for an error of gRPC itself.
func transport(c codes.Code) error {
	switch c {
	case codes.Canceled:
		return context.Canceled
	case codes.DeadlineExceeded:
		return errors.Join(fs.ErrTimeout, context.DeadlineExceeded)
	case codes.Unavailable:
		return fs.ErrUnavailable
	case codes.ResourceExhausted:
		return fs.ErrTooLarge // gRPC itself uses this code for a message that exceeds the limit
	case codes.Unimplemented:
		return fs.ErrNotSupported
	case codes.InvalidArgument:
		return fs.ErrInvalid
	case codes.PermissionDenied, codes.Unauthenticated:
		return fs.ErrAccess
	}
	return fs.ErrInternal
}

// grpcCode returns the gRPC code closest to an fs code, for tools that know only gRPC. The fs code
// is sent in the details.
func grpcCode(c fs.Code) codes.Code {
	switch c {
	case fs.CodeNotExist:
		return codes.NotFound
	case fs.CodeExist:
		return codes.AlreadyExists
	case fs.CodeInvalid:
		return codes.InvalidArgument
	case fs.CodePermission, fs.CodeAccess:
		return codes.PermissionDenied
	case fs.CodeNoSpace, fs.CodeQuota, fs.CodeTooLarge:
		return codes.ResourceExhausted
	case fs.CodeNotSupported:
		return codes.Unimplemented
	case fs.CodeAborted, fs.CodeConflict:
		return codes.Aborted
	case fs.CodeNotLeader, fs.CodeUnavailable, fs.CodeClosed:
		return codes.Unavailable
	case fs.CodeCorrupt:
		return codes.DataLoss
	case fs.CodeTimeout:
		return codes.DeadlineExceeded
	case fs.CodeInternal:
		return codes.Internal
	}
	return codes.FailedPrecondition
}

// remoteError has the text of the server's error and unwraps to its cause.
type remoteError struct {
	text  string
	cause error
}

func (e *remoteError) Error() string {
	if e.text == "" {
		return e.cause.Error()
	}
	return e.text
}

func (e *remoteError) Unwrap() error { return e.cause }

func shorten(s string) string {
	s = strings.ToValidUTF8(s, "?")
	if len(s) <= textMax {
		return s
	}
	return strings.ToValidUTF8(s[:textMax], "") + "…"
}
