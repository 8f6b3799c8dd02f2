package protect

import (
	"fmt"
	"time"

	"dfs/cmd/dfs/backup"
	"dfs/cmd/dfs/internal/output"
	"dfs/fs"
)

// This file has what the commands for backups print with --json. The types of package backup have
// errors, which JSON cannot show.

// madeBackup has the fields of backup.Result for scripts.
type madeBackup struct {
	Name                             string
	Complete                         bool
	Error                            string // why it is not complete
	Bytes, CopiedBytes, CheckedBytes uint64
	MissingBlobs, MendedBlobs        uint64
	CopiedMetadataBytes              uint64
	MendedPieces, DamagedPieces      uint64 // of the metadata
	prunedBackups
}

// madeBackupOf takes the error of the backup, because a backup with a result may still be unusable.
func madeBackupOf(r *backup.Result, err error) madeBackup {
	return madeBackup{r.Name, err == nil, output.ErrorText(err), r.Bytes, r.CopiedBytes, r.CheckedBytes,
		uint64(len(r.Missing)), r.Mended, r.CopiedMetadataBytes, r.MendedPieces, r.DamagedPieces,
		prunedBackups{append([]string{}, r.Deleted...), r.DeletedBlobs, output.ErrorText(r.Postponed)}}
}

// prunedBackups is backup.Pruned.
type prunedBackups struct {
	Deleted      []string
	DeletedBlobs uint64
	Postponed    string
}

// plannedPruning is the result of "dfs backup prune --dry-run".
type plannedPruning struct{ WouldDelete []string }

// listedBackup is a line of "dfs backup ls".
type listedBackup struct {
	Name   string
	Time   time.Time
	State  string // complete, incomplete, damaged or unchecked
	Detail string // why it is damaged or unchecked
}

// backedUpFile is a line of "dfs backup files".
type backedUpFile struct {
	Path, Type, Mode string
	UID, GID         uint32
	Size             uint64
	Modified         time.Time
	Target           string `json:",omitempty"`
}

// backedUpVersion is a line of "dfs backup files --versions".
type backedUpVersion struct {
	First, Last string        // the backups that have it
	File        *backedUpFile `json:",omitempty"` // none: they do not have the path
	Error       string        `json:",omitempty"` // why the backup cannot be read
}

// typeNames are the words of the HTTP interface, which "dfs ls" prints.
var typeNames = map[fs.FileType]string{fs.TypeRegular: "file", fs.TypeDir: "directory", fs.TypeSymlink: "symlink",
	fs.TypeFIFO: "fifo", fs.TypeChar: "char", fs.TypeBlock: "block", fs.TypeSocket: "socket"}

func backedUpFileOf(f *backup.File) backedUpFile {
	a := &f.Attr
	return backedUpFile{f.Path, typeNames[a.Type], fmt.Sprintf("%04o", a.Mode), a.UID, a.GID, a.Size, a.Mtime.Std(), f.Target}
}

// verifiedPlace is backup.Verified.
type verifiedPlace struct {
	Backups       []verifiedBackup
	Bytes         uint64
	DamagedCopies []string
}

type verifiedBackup struct {
	Name               string
	Intact, Incomplete bool
	Error              string // why the metadata cannot be read
	LackingBlobs       uint64
	Files              []string
	// These count the pieces of its metadata without an intact copy, and with only one.
	LostPieces, WeakPieces uint32
}

func verifiedPlaceOf(v *backup.Verified) verifiedPlace {
	place := verifiedPlace{Bytes: v.Bytes, DamagedCopies: v.DamagedCopies}
	for _, b := range v.Backups {
		place.Backups = append(place.Backups,
			verifiedBackup{b.Name, b.Intact(), b.Incomplete, output.ErrorText(b.Dump), b.Blobs, b.Files,
				b.LostPieces, b.WeakPieces})
	}
	return place
}

// comparedCopy is the result of a drill.
type comparedCopy struct {
	Copy                      string // "backup NAME", or the snapshot of a mirror
	Names, Bytes, Differences uint64
	Listed                    []difference // the first differencesListedMax
}

type difference struct{ Path, Difference string }

const differencesListedMax = 10_000

// restoredBackup is the result of "dfs restore".
type restoredBackup struct {
	backup.Restored
	Path string // of the restored file or directory
}

// addedKey is the result of "dfs backup key add".
type addedKey struct{ Name string }
