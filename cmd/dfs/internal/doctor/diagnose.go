package doctor

import (
	"fmt"

	"github.com/dustin/go-humanize"

	"dfs/cmd/internal/diagnosis"
	"dfs/cmd/internal/diagnosis/kind"
)

// examination holds everything that the doctor has examined.
type examination struct {
	diagnosis.Examination
	Machine *machine               // nil if it was not examined
	Reports map[string]mountReport // of the mounts on this machine, by their directories

	KnowsPolicies bool // Policies was read
	MountsOnly    bool // this machine's certificate does not allow questions about the cluster
}

const (
	openFilesMin = 4096
	freeBytesMin = 1 << 30
)

// diagnose returns all problems, those of the cluster first. The list is empty if there are none.
func diagnose(x *examination) []diagnosis.Finding {
	list := nameLosses(x, x.Findings())
	list = append(list, certificateFindings(x)...)
	list = append(list, savedFileFindings(x)...)
	if x.Machine != nil {
		list = append(list, waitingFindings(x)...)
		diagnoseMachine(x.Machine, func(k *kind.Kind, cause, remedy string) {
			list = append(list, diagnosis.NewFinding(k, "", cause, remedy))
		})
	}
	return list
}

func diagnoseMachine(m *machine, add func(k *kind.Kind, cause, remedy string)) {
	if m.Device != "" {
		add(kind.NoFUSE, fmt.Sprintf("this machine cannot mount: %s", m.Device), "load the module (modprobe fuse) and "+
			"give this user access to /dev/fuse; a machine that only runs dfsnode does not need this")
	}
	if m.OpenFiles < openFilesMin {
		add(kind.OpenFiles, fmt.Sprintf("a process of this user may open only %d files", m.OpenFiles),
			fmt.Sprintf("raise the limit to at least %d with LimitNOFILE= in the unit, or with ulimit -n", openFilesMin))
	}
	for _, dir := range m.Dead {
		add(kind.MountDead, fmt.Sprintf("the dfsmount process of the mount at %s has died",
			dir), "mount again, which replaces the dead mount, or unmount it: fusermount3 -u "+dir)
	}
	if m.DataError != "" {
		add(kind.DataUnreadable, "the data directory was not examined: "+m.DataError,
			"run this command as the node's user or as root")
	}
	if m.DataDir == "" {
		return
	}
	switch m.DataType {
	case "tmpfs", "ramfs":
		add(kind.DataVolatile, fmt.Sprintf("the data directory %s is in memory (%s): a power cut loses all of it",
			m.DataDir, m.DataType), "choose a directory on a disk with --dir")
	case "nfs", "cifs", "fuse", "overlay":
		add(kind.DataIndirect, fmt.Sprintf("the data directory %s is on %s, where a sync may not reach a disk",
			m.DataDir, m.DataType), "choose a directory on a local ext4 or XFS with --dir")
	}
	if m.FreeBytes < freeBytesMin {
		add(kind.DataSpace, fmt.Sprintf("the disk of the data directory %s has %s left of %s",
			m.DataDir, humanize.IBytes(m.FreeBytes), humanize.IBytes(m.Total)),
			"free space on it: the metadata needs space, too, and a node that cannot write its log stops")
	}
}
