package protocol

import (
	"math"
	"syscall"
	"testing"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
	"pgregory.net/rapid"

	"dfs/fs"
	"dfs/test/dice"
)

func TestXattrBuffers_FollowTheManPage(t *testing.T) {
	for _, c := range []struct {
		dest int
		n    uint32
		err  error
	}{{0, 5, nil}, {4, 5, errRange}, {5, 5, nil}, {9, 5, nil}} {
		dest := make([]byte, c.dest)
		n, err := CopyXattr(dest, []byte("value"))
		if n != c.n || err != c.err || c.err == nil && c.dest > 0 && string(dest[:5]) != "value" {
			t.Errorf("into %d bytes: %d, %v, %q", c.dest, n, err, dest)
		}
	}
	names := []string{"trusted.x", "user.a", "user.b"}
	if got := string(JoinXattrNames(names, false)); got != "user.a\x00user.b\x00" {
		t.Errorf("a user is told %q", got)
	}
	if got := string(JoinXattrNames(names, true)); got != "trusted.x\x00user.a\x00user.b\x00" {
		t.Errorf("root is told %q", got)
	}
}

func TestTimes_SplitAndJoinAreInverse(t *testing.T) {
	dice.Check(t, func(t *rapid.T) {
		want := fs.Time(rapid.Int64Range(math.MinInt64+2e9, math.MaxInt64-2e9).Draw(t, "time"))
		sec, nsec := splitTime(want)
		if got := JoinTime(sec, nsec); got != want || nsec >= 1e9 {
			t.Fatalf("%d is %d s %d ns is %d", want, int64(sec), nsec, got)
		}
		if std := want.Std(); std.Unix() != int64(sec) || std.Nanosecond() != int(nsec) {
			t.Fatalf("%d is %d s %d ns, time says %v", want, int64(sec), nsec, std)
		}
	})
}

func TestTimes_BeyondTheRangeAreClamped(t *testing.T) {
	if got := JoinTime(1<<40, 0); got != math.MaxInt64 {
		t.Errorf("the far future is %d", got)
	}
	past := int64(-1) << 40
	if got := JoinTime(uint64(past), 0); got != math.MinInt64 {
		t.Errorf("the far past is %d", got)
	}
}

func TestDeviceNumbers_AgreeWithTheKernelEncoding(t *testing.T) {
	dice.Check(t, func(t *rapid.T) {
		major := rapid.Uint32Range(0, 1<<12-1).Draw(t, "major")
		minor := rapid.Uint32Range(0, 1<<20-1).Draw(t, "minor")
		// new_encode_dev of linux/kdev_t.h
		dev := minor&0xff | major<<8 | (minor&^0xff)<<12
		if devMajor(dev) != major || devMinor(dev) != minor {
			t.Fatalf("%d:%d became %d:%d", major, minor, devMajor(dev), devMinor(dev))
		}
	})
}

func TestFileTypes_MatchStat(t *testing.T) {
	for typ, mode := range map[fs.FileType]uint32{
		fs.TypeFIFO: syscall.S_IFIFO, fs.TypeChar: syscall.S_IFCHR, fs.TypeDir: syscall.S_IFDIR, fs.TypeBlock: syscall.S_IFBLK,
		fs.TypeRegular: syscall.S_IFREG, fs.TypeSymlink: syscall.S_IFLNK, fs.TypeSocket: syscall.S_IFSOCK,
	} {
		if got := ModeOf(&fs.Attr{Type: typ, Mode: 0o7777}); got != mode|0o7777 {
			t.Errorf("mode of type %d is %o", typ, got)
		}
		if got := TypeOf(mode | 0o644); got != typ {
			t.Errorf("type of %o is %d", mode, got)
		}
	}
	if TypeOf(0o644) != fs.TypeRegular {
		t.Error("mknod without a type makes no regular file")
	}
}

func TestFillAttr_CopiesAllFields(t *testing.T) {
	a := fs.Attr{Ino: 7, Type: fs.TypeRegular, Mode: 0o640, Nlink: 2, UID: 3, GID: 4, Rdev: 5, Size: 6000, Used: 513,
		Atime: 1e9 + 1, Mtime: 2e9 + 2, Ctime: 3e9 + 3, Btime: 4e9 + 4}
	var out fuse.Attr
	FillAttr(&out, &a)
	want := fuse.Attr{Ino: 7, Size: 6000, Blocks: 2, Atime: 1, Atimensec: 1, Mtime: 2, Mtimensec: 2, Ctime: 3, Ctimensec: 3,
		Mode: syscall.S_IFREG | 0o640, Nlink: 2, Owner: fuse.Owner{Uid: 3, Gid: 4}, Rdev: 5, Blksize: blksize}
	if out != want {
		t.Errorf("got  %+v\nwant %+v", out, want)
	}
	var x fuse.Statx
	FillStatx(&x, &a)
	if x.Btime.Sec != 4 || x.Btime.Nsec != 4 || x.Mask&unix.STATX_BTIME == 0 || x.Blocks != 2 || x.Size != 6000 {
		t.Errorf("statx %+v", x)
	}
}
