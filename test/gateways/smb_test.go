package gateways

import (
	"fmt"
	"strings"
	"testing"

	"dfs/test/harness"
	"dfs/test/must"
)

func TestSMB_KeepsAttributesStreamsAndLargeFilesInTheCluster(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.a.startSamba()
	s.b.startSamba()
	s.b.startGanesha()
	local := s.cluster.Dir
	harness.Shell(t, waitMax, local, "head -c 5000000 /dev/urandom >large; head -c 60000 large >stream")
	s.a.smbclient(fmt.Sprintf("lcd %s; put large Large; put stream Large:note; setmode Large +h", local))
	info := s.b.smbclient(fmt.Sprintf("lcd %s; get LARGE by-smb; get Large:note note; allinfo Large", local))
	if !strings.Contains(info, "attributes: HA") {
		t.Errorf("the file is not hidden on the other gateway:\n%s", info)
	}
	url := fmt.Sprintf("nfs://%s/%s/Large?version=4&uid=%s&gid=%[3]s", s.b.addr, share, userID)
	harness.Run(t, s.onClientHost("nfs-cp", url, local+"/by-nfs")...)
	harness.Shell(t, waitMax, local, "cmp large by-smb; cmp large by-nfs; cmp stream note; cmp large "+s.dir+"/Large")
	if owner := harness.Run(t, "stat", "-c", "%u", s.dir+"/Large"); owner != userID+"\n" {
		t.Errorf("the file belongs to %s", owner)
	}
}

// Explorer and Finder refresh their windows after such a notification.
func TestSMB_NotifiesOfChangesOnOtherMachines(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.a.startSamba()
	mount := s.mountClient()
	mount.do("mkdir watched")
	watcher := s.cluster.StartProgram("watcher",
		append([]string{"stdbuf", "-oL"}, s.a.sambaTool("smbclient", "--command", "notify watched")...)...)
	count := 0
	must.Eventually(t, waitMax, func() error { // smbclient does not say when it has begun to watch
		count++
		mount.put(fmt.Sprint("watched/created", count), "x")
		if !watcher.Logged("0001 created") { // FILE_ACTION_ADDED
			return fmt.Errorf("no notification:\n%s", watcher.Output())
		}
		return nil
	})
}

// The page names this limit.
func TestSMB_ShareModesHoldOnlyWithinAGateway(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.a.startSamba()
	s.b.startSamba()
	holder, remote := s.a.smbClient(), s.b.smbClient()
	holder.do("openalone file")
	s.a.smbClient().wantError("STATUS_SHARING_VIOLATION", "open file")
	remote.do("open file")
	remote.do("write 0 text")

	// In contrast, a lock even stops the reads and writes of SMB clients on the other gateway.
	holder.do("lock exclusive 0 10")
	remote.wantError("STATUS_FILE_LOCK_CONFLICT", "read")
	remote.wantError("STATUS_FILE_LOCK_CONFLICT", "write 0 other")
}
