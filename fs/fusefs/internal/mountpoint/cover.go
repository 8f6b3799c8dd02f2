package mountpoint

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// coverSuffix ends the subtype of a Cover, so that no program takes it for the filesystem.
const coverSuffix = "-waiting"

// Cover is a mount on which all calls wait, until the real one takes its place. So nobody takes the empty
// directory for the filesystem. The kernel holds the calls because its first request, INIT, has no reply.
// Their programs can be killed meanwhile; see fuse_get_req in Linux.
//
// The real mount could wait in the same way. But it has a block device, and so would hold up sync(2) and
// the suspending of the whole machine.
type Cover struct {
	*Point
	device *os.File
}

// MountCover covers dir. Of the options of the real mount, it uses those that say who may access it.
func MountCover(dir string, real *Options) (*Cover, error) {
	p, fd, err := Mount(dir, &Options{FsName: real.FsName, Subtype: real.Subtype + coverSuffix, MaxWrite: real.MaxWrite,
		AllowOther: real.AllowOther, Logger: real.Logger})
	if err != nil {
		return nil, err
	}
	c := &Cover{Point: p}
	err = unix.SetNonblock(fd, true) // for the deadline of Redirect
	c.device = os.NewFile(uintptr(fd), "/dev/fuse")
	if err != nil {
		return nil, errors.Join(err, c.Lift(), c.Close())
	}
	return c, nil
}

// Lift frees the directory for the real mount. The calls go on waiting.
func (c *Cover) Lift() error {
	if !c.Mounted() {
		return nil
	}
	return c.Detach()
}

// Close makes the calls fail that still wait.
func (c *Cover) Close() error { return c.device.Close() }

// redirectMax bounds Redirect, because a program may keep a descriptor of the cover (O_PATH) for ever.
const redirectMax = 10 * time.Second

// Constants of the FUSE protocol for the reply to INIT.
const (
	opInit = 26
	// plainMinor is a version whose reply to INIT needs no fields but the version.
	plainMinor = 12
)

// Redirect sends the system calls that wait on the cover to the real mount, and closes the cover.
// It replies ESTALE to each call. Linux then resolves the call's path again (see retry_estale), and
// finds the real mount.
func (c *Cover) Redirect() (err error) {
	defer func() { err = errors.Join(err, c.Close()) }()
	if err := c.device.SetReadDeadline(time.Now().Add(redirectMax)); err != nil {
		return err
	}
	request := make([]byte, 128<<10) // more than the largest extended attribute
	for {
		n, err := c.device.Read(request)
		if errors.Is(err, unix.ENOENT) { // the request was interrupted
			continue
		}
		if err != nil { // the last call has ended, which ends the connection, or the time is over
			return nil
		}
		var in fuse.InHeader
		if _, err := binary.Decode(request[:n], binary.NativeEndian, &in); err != nil {
			return fmt.Errorf("read a request to the cover of %s: %w", c.Dir, err)
		}
		_, _ = c.device.Write(replyTo(&in)) // the kernel refuses it if the request needs none
	}
}

func replyTo(in *fuse.InHeader) []byte {
	out, body := fuse.OutHeader{Unique: in.Unique, Status: -int32(unix.ESTALE)}, []byte(nil)
	if in.Opcode == opInit {
		out.Status = 0
		body, _ = binary.Append(nil, binary.NativeEndian, &fuse.InitOut{Major: 7, Minor: plainMinor}) // its size is fixed
	}
	out.Length = uint32(binary.Size(&out) + len(body))
	header, _ := binary.Append(nil, binary.NativeEndian, &out) // the same
	return append(header, body...)
}
