package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"golang.org/x/sys/unix"

	"dfs/cluster"
	"dfs/cluster/pki"
	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/internal/localfs"
	"dfs/cmd/internal/mountpath"
)

// clockErrorMax is the difference from which the cluster reports the clocks of its nodes.
const clockErrorMax = 2 * time.Second

const clockAdvice = "synchronize the clocks of all machines, for example with chrony or systemd-timesyncd"

func (m *machine) checkOwnClock() {
	if state, err := unix.Adjtimex(&unix.Timex{}); err == nil && state == unix.TIME_ERROR {
		m.warn("nothing synchronizes this machine's clock, which says %s; %s",
			time.Now().Format(time.DateTime+" MST"), clockAdvice)
	}
}

func (m *machine) chooseName() error {
	host, _ := os.Hostname() // without it, the user must give a name
	host, _, _ = strings.Cut(host, ".")
	if m.role == pki.RoleNode {
		m.name = cmp.Or(m.name, m.settings["name"])
	}
	m.name = cmp.Or(m.name, host)
	if m.name == "localhost" || !pki.ValidName(m.name) || !pki.ValidName(m.name+"-admin") {
		return admin.UsageError("%q cannot be the name of this machine; give --name with up to 57 letters, digits and dashes",
			m.name)
	}
	if !exists(tlsDir) && (strings.HasSuffix(m.name, "-admin") || strings.HasSuffix(m.name, "-files")) { // see fs.MachineOf
		return admin.UsageError("%q cannot be the name of this machine, because the endings -admin and -files mark the "+
			"certificates of another one; give --name", m.name)
	}
	return nil
}

// anywhere is an address that only the default route leads to (RFC 5737). Nothing is sent to it.
const anywhere = "192.0.2.1:1"

// chooseAddress sets the address of the node, and checks that other machines can reach this one by it.
func (m *machine) chooseAddress(ctx context.Context) error {
	assigned, err := net.InterfaceAddrs()
	if err != nil {
		return fmt.Errorf("list this machine's addresses: %w", err)
	}
	var own []string
	for _, a := range assigned {
		if ip, ok := a.(*net.IPNet); ok && ip.IP.IsGlobalUnicast() {
			own = append(own, ip.IP.String())
		}
	}
	m.address = strings.Trim(cmp.Or(m.address, m.settings["listen"]), "[]")
	if m.address == "" && len(own) == 1 {
		m.address = own[0]
	} else if m.address == "" {
		m.address, _ = cluster.AdvertiseFor(ctx, []string{anywhere}, "") // the check below fails then
	}
	ips, _ := net.DefaultResolver.LookupHost(ctx, m.address) // the same
	if len(ips) == 0 || !slices.Contains(own, ips[0]) {
		return admin.UsageError("other machines cannot reach this one as %q; give --address with one of its own addresses (%s), "+
			"or with a name for that", m.address, cmp.Or(strings.Join(own, ", "), "it has none"))
	}
	return nil
}

func (m *machine) checkPorts(ctx context.Context) error {
	for _, port := range []int{cluster.PortRPC, cluster.PortGossip, cluster.PortHTTP, cluster.PortMetrics} {
		if err := cluster.CheckFree(ctx, net.JoinHostPort("", strconv.Itoa(port))); err != nil {
			return fmt.Errorf("a node needs port %d; stop the program that uses it: %w", port, err)
		}
	}
	return nil
}

// hasNodeData reports whether a node has run with this machine's options, whatever the flags say.
func (m *machine) hasNodeData() bool {
	return exists(filepath.Join(cmp.Or(m.settings["dir"], dataDir), "NODE"))
}

// freeBytesMin is the space below which a disk gets a warning.
const freeBytesMin = 4 << 30

// checkDisks checks the directories of a node that has not run yet. A store needs its own disk.
// The node takes a store on the disk of / or of the data directory for a disk that is not mounted.
func (m *machine) checkDisks() error {
	devices := map[uint64]string{}
	for _, dir := range []string{"/", "/var"} {
		if device, err := localfs.Device(dir); err == nil {
			devices[device] = dir
		}
	}
	for i, dir := range append([]string{m.dir}, m.stores...) {
		near, err := m.checkDisk(dir)
		if err != nil {
			return err
		}
		device, err := localfs.Device(near)
		if err != nil {
			return err
		}
		if other := devices[device]; other != "" && i > 0 {
			return fmt.Errorf("--store %s is on the same disk as %s; mount its own disk first, or leave the option out: "+
				"file data then goes to --dir", dir, other)
		}
		devices[device] = dir
	}
	return nil
}

// checkDisk returns the directory itself, or its parent if it does not exist yet.
func (m *machine) checkDisk(dir string) (near string, _ error) {
	if mountpath.IsBelow(dir, "/home") || mountpath.IsBelow(dir, "/root") {
		return "", admin.UsageError("%s: the node's service cannot use home directories", dir)
	}
	if err := cmp.Or(localfs.CheckMounted(dir), checkEmpty(dir)); err != nil {
		return "", err
	}
	if near = dir; !exists(dir) {
		near = filepath.Dir(dir)
	}
	var disk unix.Statfs_t
	if err := unix.Statfs(near, &disk); err != nil {
		return "", fmt.Errorf("%s: %w; mount the disk first", near, err)
	}
	if disk.Flags&unix.ST_RDONLY != 0 {
		return "", fmt.Errorf("%s is mounted read-only", near)
	}
	switch disk.Type {
	case unix.NFS_SUPER_MAGIC, unix.CIFS_SUPER_MAGIC, unix.SMB2_SUPER_MAGIC, unix.FUSE_SUPER_MAGIC:
		return "", fmt.Errorf("%s is not on a local disk; a node needs ext4, XFS, btrfs or the like", dir)
	case unix.TMPFS_MAGIC, unix.RAMFS_MAGIC:
		m.warn("%s is in memory, so its data is lost at each reboot", dir)
	}
	if free := disk.Bavail * uint64(disk.Frsize); free < freeBytesMin {
		m.warn("%s has only %s free", dir, humanize.IBytes(free))
	}
	return near, nil
}

// checkEmpty accepts a directory that does not exist.
func checkEmpty(dir string) error {
	f, err := os.Open(dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close() // nothing was written
	names, err := f.Readdirnames(2)
	if err == io.EOF || slices.Equal(names, []string{"lost+found"}) {
		return nil
	}
	return cmp.Or(err, fmt.Errorf("%s is not empty, and is left alone; choose an empty or a new directory", dir))
}
