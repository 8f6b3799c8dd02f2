// Package diskclass asks the kernel whether the disks of a filesystem rotate. It reads only /sys, because
// services and containers have no disks in /dev.
//
// Caveat: many virtual disks and RAID controllers claim to rotate, whatever is behind them, and disks on the
// network may claim not to.
package diskclass

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"dfs/fs"
	"dfs/fs/durable"
)

// Of returns the class of the filesystem that has a directory. It hangs if the disk does.
func Of(dir string) string {
	if inSys, ok := durable.BtrfsInSys(dir); ok { // its device numbers belong to no disk
		return slowest(classesIn(inSys + "/devices"))
	}
	var st unix.Stat_t
	if unix.Stat(dir, &st) != nil {
		return fs.ClassOther
	}
	return ofDevice(fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(st.Dev), unix.Minor(st.Dev)))
}

// ofDevice returns the class of the block device with a directory in /sys. It reads queue/rotational; see
// Documentation/ABI/stable/sysfs-block in Linux. bcache and the volumes of ZFS always claim not to rotate, and
// pass that on to the devices above them.
func ofDevice(link string) string {
	dir, err := filepath.EvalSymlinks(link)
	if err != nil {
		return fs.ClassOther
	}
	if _, err := os.Stat(dir + "/partition"); err == nil { // it lies in the directory of its disk
		dir = filepath.Dir(dir)
	}
	text, _ := os.ReadFile(dir + "/queue/rotational") // without it, the class is unknown
	switch rotates := strings.TrimSpace(string(text)); {
	case strings.HasPrefix(filepath.Base(dir), "zd"): // /sys does not tell the disks of its pool
		return fs.ClassOther
	case rotates == "1":
		return fs.ClassHDD
	case rotates == "0":
		return slowest(append(classesIn(dir+"/slaves"), fs.ClassSSD))
	}
	return fs.ClassOther
}

// classesIn returns the classes of the devices to which the entries of a directory link.
func classesIn(dir string) (classes []string) {
	links, _ := os.ReadDir(dir) // it may be missing
	for _, link := range links {
		classes = append(classes, ofDevice(filepath.Join(dir, link.Name())))
	}
	return classes
}

// slowest returns the class of a filesystem or device that is made of disks with these classes.
func slowest(classes []string) string {
	switch {
	case slices.Contains(classes, fs.ClassHDD):
		return fs.ClassHDD
	case len(classes) == 0 || slices.Contains(classes, fs.ClassOther):
		return fs.ClassOther
	}
	return fs.ClassSSD
}
