package fs

import "context"

// WriterCheckMax is the largest number of files in one call of CheckWriter.
const WriterCheckMax = 1024

// WriterChecker tells a mount when another one has finished writing files. The log has no entry for a
// close, so the leader asks the writer's mount. Nothing is sent or kept unless somebody calls.
type WriterChecker interface {
	// CheckWriter returns those of some files that the session writer may still be writing: it has them
	// open for writing, or has changes of them that are not committed. If its mount does not reply in
	// time, these are all. A session that has ended or is away writes none. s is the caller's session.
	// ErrNotSupported: the leader runs an older version.
	CheckWriter(ctx context.Context, s Session, writer SessionID, inos []Ino) (Writing, error)
}

// Writing is the result of CheckWriter.
type Writing struct {
	Inos []Ino
	// Index is a Raft index. The writer's changes of the other files, up to their close, are not after it.
	Index uint64
}
