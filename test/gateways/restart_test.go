package gateways

import (
	"fmt"
	"testing"

	"dfs/fs"
	"dfs/test/must"
)

// handles are NFS file handles, in hexadecimal.
type handles struct{ top, dir, file string }

// check uses the handles from the bottom up, so that no look-up has filled a cache before.
func (h handles) check(c *client) {
	c.t.Helper()
	c.want("content", "readhandle", h.file)
	c.want(h.file, "lookup", h.dir, "file")
	c.want(h.top, "parent", c.do("parent", h.dir))
	c.want(h.top, "lookup root", share)
}

func TestNFSHandles_SurviveRestartsAndAreValidOnTheOtherGateway(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	// A removed file exists while a mount has it open, and a moment longer. So only the mount that
	// will be restarted may ever open it.
	s.mount.Sh(waitMax, `cd shared; mkdir -p old/dir new; printf content >old/dir/file
		`+python+` -c 'import os; os.mknod("removed", 0o644)'`)
	server := s.a.startGanesha()
	c := s.a.nfsClient()
	h := handles{top: c.do("lookup root", share), dir: c.handleOf("old/dir"), file: c.handleOf("old/dir/file")}
	removed := c.handleOf("removed")
	s.mount.Sh(waitMax, "cd shared; mv old/dir new; rm removed; sync .")

	t.Log("on the other gateway")
	s.b.startGanesha()
	h.check(s.b.nfsClient())

	t.Log("after a restart of Ganesha")
	server.kill()
	server = s.a.startGanesha()
	h.check(s.a.nfsClient())

	t.Log("after a restart of the mount, with another device number")
	server.kill()
	old := s.a.own
	s.a.own = s.cluster.MountAt(s.a.name, s.a.flags...)
	s.a.exported = s.a.own.Dir
	old.Unmount()
	s.a.startGanesha()
	c = s.a.nfsClient()
	h.check(c)
	c.wantError("NFS4ERR_STALE", "readhandle", removed)
}

func TestKilledServers_ReleaseLocksAndKeepData(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	samba, ganesha := s.a.startSamba(), s.a.startGanesha()
	smb, nfs, mount := s.a.smbClient(), s.a.nfsClient(), s.mountClient()
	files := map[string]*client{"by-smb": smb, "by-nfs": nfs}
	for file, c := range files {
		mount.put(file, "old")
		c.do("open", file)
		c.do("lock exclusive 0 10")
		c.do("write 0 new")
	}
	samba.kill()
	ganesha.kill()
	for file := range files {
		mount.do("open", file)
		mount.do("lock exclusive 0 10")
		mount.want("new", "read")
	}

	s.a.startSamba()
	s.a.startGanesha()
	smb.wantError("disconnected", "write 0 late")
	nfs.do("reconnect")
	nfs.wantError("NFS4ERR_", "write 0 late") // which one depends on whether Ganesha has started in another second
	for file, c := range map[string]*client{"by-smb": s.a.smbClient(), "by-nfs": s.a.nfsClient()} {
		c.do("open", file)
		c.wantError(c.busy, "lock exclusive 0 10")
	}
}

func TestUpgradeOfTheMount_KeepsOpenFilesAndLocks(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.a.startSamba()
	s.a.startGanesha()
	files := map[string]*client{"by-smb": s.a.smbClient(), "by-nfs": s.a.nfsClient()}
	for file, c := range files {
		c.do("open", file)
		c.do("lock exclusive 0 10")
	}
	if err := s.a.own.Upgrade(); err != nil {
		t.Fatal(err)
	}
	mount := s.mountClient()
	for file, c := range files {
		c.do("write 0 new")
		mount.do("open", file)
		mount.wantError(mount.busy, "lock shared 0 1")
		mount.want("new", "read")
	}
}

// Ganesha does not notice that the mount's worker was replaced, so it would not make a client send
// unstable writes again.
func TestKilledWorker_LosesNoNFSWriteAndTheServersGoOn(t *testing.T) {
	t.Parallel()
	s := newSite(t, "--flush-age", "1m")
	s.a.startSamba()
	s.a.startGanesha()
	smb, nfs, mount := s.a.smbClient(), s.a.nfsClient(), s.mountClient()
	mount.put("file", "old")
	handle := nfs.handleOf("file")
	nfs.do("writehandle", handle, "new")
	s.a.own.KillWorker()
	mount.wantContent("file", "new")
	nfs.wantContent("file", "new")
	nfs.want("new", "readhandle", handle)
	smb.wantContent("file", "new")
}

func TestKilledWorker_LosesNoChangeOfNamesByNFS(t *testing.T) {
	t.Parallel()
	s := newSite(t, "--flush-age", "1m")
	s.a.startGanesha()
	nfs := s.a.nfsClient()
	nfs.do("mkdir", "d")
	for _, name := range []string{"doc", "removed", "temporary"} {
		nfs.put("d/"+name, name)
	}
	nfs.do("rename", "d/temporary", "d/doc")
	nfs.do("remove", "d/removed")
	nfs.do("mkdir", "d/sub")
	nfs.do("open", "d/empty")
	s.a.own.KillWorker()
	if got, want := s.mount.Sh(waitMax, "cd shared/d; ls; cat doc"), "doc\nempty\nsub\ntemporary"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestEndedSession_ClientsLearnThatTheirLocksAreLost(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.a.startSamba()
	ganesha := s.a.startGanesha()
	clients := []struct {
		*client
		file, ioError string
	}{{s.a.smbClient(), "by-smb", "STATUS_IO_DEVICE_ERROR"}, {s.a.nfsClient(), "by-nfs", "NFS4ERR_IO"}}
	for _, c := range clients {
		c.put(c.file, "old")
		s.mount.Sh(waitMax, "cat shared/"+c.file) // makes the gateway flush it
		c.do("open", c.file)
		c.do("lock exclusive 0 10")
	}
	s.a.own.KillWorker()
	for _, c := range clients {
		c.do("write 0 old")
		c.want("old", "read")
		s.mount.Sh(waitMax, "cat shared/"+c.file)
	}
	var session fs.SessionID
	for _, m := range must.Get(s.cluster.Status()).Sessions {
		if m.Mount.Path == s.a.own.Dir {
			session = m.ID
		}
	}
	must.Succeed(t, s.cluster.Dfs(s.cluster.Addrs(), "mount", "end", fmt.Sprint(session)).Failure())
	s.a.own.WaitPrinted(waitMax, "file locks are lost")
	for _, c := range clients {
		c.wantError(c.ioError, "write 0 late")
		_, _ = c.try("close") // may report the loss once more
		c.wantContent(c.file, "old")
	}
	clients[0].put("by-smb", "new")
	ganesha.kill() // it commits through a descriptor that it keeps, and that one fails from now on
	s.a.startGanesha()
	s.a.nfsClient().put("by-nfs", "new")
}
