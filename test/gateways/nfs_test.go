package gateways

import (
	"fmt"
	"math/bits"
	"strconv"
	"strings"
	"testing"

	"dfs/test/harness"
	"dfs/test/must"
)

// Inode numbers are consecutive, so a client can make up the handle of any file.
func TestNFSHandle_OfAFileOutsideTheSubtreeIsRefused(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	inos := strings.Fields(s.mount.Sh(waitMax, `printf text | tee shared/first shared/inside >outside
		sync shared/inside outside; stat -c %i shared/inside outside`))
	s.a.startGanesha()
	c := s.a.nfsClient()
	first := c.handleOf("first")
	c.want("text", "readhandle", withInode(t, first, inos[0]))
	c.wantError("NFS4ERR_STALE", "readhandle", withInode(t, first, inos[1]))
}

// withInode changes a handle, which ends with the low half of the inode number and the generation.
func withInode(t *testing.T, handle, ino string) string {
	n, err := strconv.ParseUint(ino, 10, 32)
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("%s%08x%s", handle[:len(handle)-16], bits.ReverseBytes32(uint32(n)), handle[len(handle)-8:])
}

// Otherwise a file would keep its space after another machine has removed it.
func TestGanesha_ClosesFilesThatNoClientUses(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	server := s.a.startGanesha()
	s.a.nfsClient().put("idle", "text")
	must.Eventually(t, waitMax, func() error {
		open := harness.Command{Argv: []string{"find", fmt.Sprintf("/proc/%d/fd", server.first()), "-printf", "%l\n"}}.Exec().Out
		if !strings.Contains(open, "/"+share+"\n") || strings.Contains(open, "/idle\n") {
			return fmt.Errorf("the server should have the export open, but not the file:\n%s", open)
		}
		return nil
	})
}

// The page names this limit.
func TestPermissions_SambaChecksACLsAndGaneshaDoesNot(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.mount.Sh(waitMax, "cd shared; printf text | tee denied >closed; chmod 644 denied closed; setfacl -m u:"+userID+":- denied")
	s.mount.Sh(waitMax, "chmod 600 shared/closed")
	s.a.startSamba()
	s.a.startGanesha()
	nfs := s.a.nfsClient()
	nfs.wantError("NFS4ERR_ACCESS", "readhandle", nfs.handleOf("closed"))
	nfs.want("text", "readhandle", nfs.handleOf("denied"))
	r := harness.Command{Argv: s.a.sambaTool("smbclient", "--command", "get denied -")}.Exec()
	if !strings.Contains(r.Out+r.Err, "NT_STATUS_ACCESS_DENIED") {
		t.Errorf("Samba has not refused the file: %s%s", r.Out, r.Err)
	}
}
