package fs

import (
	"context"
	"errors"
	"fmt"
)

// Code is the stable number of an error. Network messages and the Raft log contain the code, not
// the text. Codes are never reused.
type Code uint8

// The codes. Each has one sentinel below. A new code goes to the end, so that the others keep their
// numbers.
const (
	CodeOK Code = iota
	CodeNotExist
	CodeExist
	CodeNotDir
	CodeIsDir
	CodeNotEmpty
	CodePermission
	CodeAccess
	CodeInvalid
	CodeNameTooLong
	CodeFileTooBig
	CodeTooManyLinks
	CodeNoSpace
	CodeQuota
	CodeNoXattr
	CodeXattrTooBig
	CodeStale
	CodeLoop
	CodeCrossDevice
	CodeNotSupported
	CodeReadOnly
	CodeBusy
	CodeFenced
	CodeAborted
	CodeConflict
	CodeTooManyExtents
	CodeNotLeader
	CodeUnavailable
	CodeCorrupt
	CodeTimeout
	CodeClosed
	CodeWrongCluster
	CodeTooLarge
	CodeRemoved
	CodeInternal
)

// Error is the type of the sentinels below. Compare with errors.Is.
type Error struct {
	Code Code
	text string
}

func (e *Error) Error() string { return e.text }

// The sentinels. Wrap them with %w and say what was attempted. Only package fs/fusefs translates
// them to errno values.
//
// Most have the meaning of the errno with a similar text. These are special to dfs:
//
//   - ErrStale: the inode was deleted while it was open, or an operation refers to a blob that is
//     not in the blob table.
//   - ErrFenced: the session has ended, and the cluster refuses all requests that carry its id.
//   - ErrConflict: a [Check] failed; read again and retry.
//   - ErrNotLeader: ask the leader instead; [NotLeaderError] may have its address.
//   - ErrUnavailable: no majority of the voters responded in time, another mount did not release a
//     lease in time, or the node could not be reached.
//     A change may have been applied nevertheless; repeat the call to learn it.
//   - ErrInternal: an error that wraps no sentinel.
var (
	ErrNotExist       = &Error{CodeNotExist, "no such file or directory"}
	ErrExist          = &Error{CodeExist, "file exists"}
	ErrNotDir         = &Error{CodeNotDir, "not a directory"}
	ErrIsDir          = &Error{CodeIsDir, "is a directory"}
	ErrNotEmpty       = &Error{CodeNotEmpty, "directory not empty"}
	ErrPermission     = &Error{CodePermission, "operation not permitted"}
	ErrAccess         = &Error{CodeAccess, "permission denied"}
	ErrInvalid        = &Error{CodeInvalid, "invalid argument"}
	ErrNameTooLong    = &Error{CodeNameTooLong, "file name too long"}
	ErrFileTooBig     = &Error{CodeFileTooBig, "file too large"}
	ErrTooManyLinks   = &Error{CodeTooManyLinks, "too many links"}
	ErrNoSpace        = &Error{CodeNoSpace, "no space left on the cluster"}
	ErrQuota          = &Error{CodeQuota, "disk quota exceeded"}
	ErrNoXattr        = &Error{CodeNoXattr, "no such extended attribute"}
	ErrXattrTooBig    = &Error{CodeXattrTooBig, "extended attribute too large"}
	ErrStale          = &Error{CodeStale, "stale file handle"}
	ErrLoop           = &Error{CodeLoop, "a directory cannot be moved into itself"}
	ErrCrossDevice    = &Error{CodeCrossDevice, "invalid cross-device link"}
	ErrNotSupported   = &Error{CodeNotSupported, "operation not supported"}
	ErrReadOnly       = &Error{CodeReadOnly, "read-only file system"}
	ErrBusy           = &Error{CodeBusy, "resource busy"}
	ErrFenced         = &Error{CodeFenced, "the session has expired and is fenced"}
	ErrAborted        = &Error{CodeAborted, "the transaction was aborted"}
	ErrConflict       = &Error{CodeConflict, "a precondition no longer holds"}
	ErrTooManyExtents = &Error{CodeTooManyExtents, "the operation touches too many extents; split it"}
	ErrNotLeader      = &Error{CodeNotLeader, "this node is not the leader"}
	ErrUnavailable    = &Error{CodeUnavailable, "the cluster has no quorum or cannot be reached"}
	ErrCorrupt        = &Error{CodeCorrupt, "checksum mismatch: the data is corrupt"}
	ErrTimeout        = &Error{CodeTimeout, "timed out"}
	ErrClosed         = &Error{CodeClosed, "closed"}
	ErrWrongCluster   = &Error{CodeWrongCluster, "the peer belongs to another cluster"}
	ErrTooLarge       = &Error{CodeTooLarge, "request too large"}
	ErrRemoved        = &Error{CodeRemoved, "the node was removed from the cluster"}
	ErrInternal       = &Error{CodeInternal, "internal error"}
)

// sentinels contains each sentinel at the index of its code.
var sentinels = func() (t [CodeInternal + 1]*Error) {
	for _, e := range []*Error{ErrNotExist, ErrExist, ErrNotDir, ErrIsDir, ErrNotEmpty, ErrPermission, ErrAccess,
		ErrInvalid, ErrNameTooLong, ErrFileTooBig, ErrTooManyLinks, ErrNoSpace, ErrQuota, ErrNoXattr, ErrXattrTooBig,
		ErrStale, ErrLoop, ErrCrossDevice, ErrNotSupported, ErrReadOnly, ErrBusy, ErrFenced, ErrAborted, ErrConflict,
		ErrTooManyExtents, ErrNotLeader, ErrUnavailable, ErrCorrupt, ErrTimeout, ErrClosed, ErrWrongCluster,
		ErrTooLarge, ErrRemoved, ErrInternal} {
		t[e.Code] = e
	}
	return t
}()

// CodeOf returns the code of the sentinel that err wraps: CodeOK for nil, CodeInternal if err wraps
// none.
func CodeOf(err error) Code {
	if err == nil {
		return CodeOK
	}
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Code
	}
	return CodeInternal
}

// Unavailable returns the error for a call whose time has run out: an ErrUnavailable with its cause. It
// returns the caller's own cancellation, and nil, as they are.
func Unavailable(cause error) error {
	if cause == nil || errors.Is(cause, context.Canceled) || errors.Is(cause, ErrUnavailable) {
		return cause
	}
	return fmt.Errorf("%w: %w", ErrUnavailable, cause)
}

// UnavailableIfUnknown wraps ErrUnavailable around an error without a code, so that callers try
// again.
func UnavailableIfUnknown(err error) error {
	if CodeOf(err) == CodeInternal {
		return Unavailable(err)
	}
	return err
}

// StaleIfGone wraps ErrStale around ErrNotExist. The user of an open file must get ErrStale.
func StaleIfGone(err error) error {
	if errors.Is(err, ErrNotExist) {
		return fmt.Errorf("%w: %w", ErrStale, err)
	}
	return err
}

// MayRetry reports whether a failed call to the cluster may work when it is repeated. It may have
// worked already.
func MayRetry(err error) bool {
	switch CodeOf(err) {
	case CodeUnavailable, CodeTimeout, CodeNotLeader, CodeBusy, CodeClosed:
		return true
	case CodeInternal:
		return true // perhaps it wraps no sentinel: a cancelled attempt, or a broken connection
	}
	return false
}

// FromCode is the inverse of [CodeOf]. It returns the sentinel of a code, and nil for CodeOK. A
// code that only newer versions know becomes an ErrInternal with the number in its text.
func FromCode(c Code) error {
	if c == CodeOK {
		return nil
	}
	if int(c) < len(sentinels) {
		return sentinels[c]
	}
	return fmt.Errorf("unknown error code %d from a newer version: %w", c, ErrInternal)
}

// NotLeaderError is an ErrNotLeader with the address of the leader, so that the caller can ask
// there.
type NotLeaderError struct {
	Leader string // RPC address, HOST:PORT; empty if no leader is known
}

func (e *NotLeaderError) Error() string {
	if e.Leader == "" {
		return "this node is not the leader, and knows of none"
	}
	return "this node is not the leader; try " + e.Leader
}

// Unwrap makes errors.Is(err, ErrNotLeader) hold.
func (e *NotLeaderError) Unwrap() error { return ErrNotLeader }

// LacksRoom reports whether an error says that the cluster or a quota is full.
func LacksRoom(err error) bool { return errors.Is(err, ErrNoSpace) || errors.Is(err, ErrQuota) }
