package rest

import (
	"crypto/md5"
	"crypto/sha1"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"sync/atomic"
	"syscall"
	"testing"

	"dfs/blob/memstore"
	"dfs/fs"
)

func TestHeadersOfAChange_AreHonouredOrRefused(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{})
	w.put("/f", "old").is(t, 201, "")
	checksums := func(content string) []string {
		m, s1, s256 := md5.Sum([]byte(content)), sha1.Sum([]byte(content)), sha256.Sum256([]byte(content))
		text := base64.StdEncoding.EncodeToString
		return []string{
			"Content-MD5: " + text(m[:]), "Digest: SHA-256=" + text(s256[:]),
			"Content-Digest: unknown=:AA==:, sha-256=:" + text(s256[:]) + ":",
			"Repr-Digest: sha-256=:" + text(s256[:]) + ":", fmt.Sprintf("OC-Checksum: SHA1:%x", s1),
		}
	}
	for _, header := range checksums("other") {
		w.put("/f", "new", header).is(t, 400, "bad_digest")
	}
	for _, header := range []string{
		"Content-Range: bytes 1-3/4", "Range: bytes=1-3", "X-Update-Range: append", "Content-Encoding: gzip",
		"Digest: unknown=1", "Content-MD5: short",
		"If-Unmodified-Since: yesterday", "If-Modified-Since: Mon, 02 Jan 2006 15:04:05 GMT", `If: (["x"])`,
	} {
		w.put("/f", "new", header).is(t, 400, "invalid")
	}
	w.ask("DELETE", Prefix+"/f", nil, "Range: bytes=0-0").is(t, 400, "invalid")
	w.put("/g", "g").is(t, 201, "")
	w.ask("POST", Prefix+"/g?rename=/f", nil, "Overwrite: F").is(t, 412, "precondition_failed")
	w.ask("POST", Prefix+"/g?rename=/f", nil, "Overwrite: no").is(t, 400, "invalid")
	w.get("/?list", "If-Unmodified-Since: Mon, 02 Jan 2006 15:04:05 GMT").is(t, 412, "precondition_failed")
	if got := w.content("f"); got != "old" {
		t.Errorf("the file has %q", got)
	}
	w.ask("POST", Prefix+"/g?rename=/h", nil, "Overwrite: F").is(t, 204, "")
	for _, header := range checksums("new") {
		w.put("/f", "new", header).is(t, 204, "")
	}
}

// The cluster accepts some transactions of a request, and refuses the others.
func TestFailedRestore_LeavesNothing(t *testing.T) {
	t.Parallel()
	var left atomic.Int32
	left.Store(1000)
	w := newWorldOn(t, Config{}, memstore.Config{Node: "n1"}, func(step string) error {
		if step == "commit" && left.Add(-1) < 0 {
			return fs.ErrNoSpace
		}
		return nil
	})
	w.ask("PUT", Prefix+"/d?mkdir", nil).is(t, 201, "")
	w.snapshot("monday")
	for accepted := int32(0); ; accepted++ {
		left.Store(accepted)
		status := w.ask("POST", Prefix+"/.snapshots/monday/d?restore=/copy", nil).StatusCode
		left.Store(1000)
		if status == 201 {
			return
		}
		if _, names := w.list("/"); len(names) != 1 {
			t.Fatalf("status %d after %d transactions, and there are %q", status, accepted, names)
		}
	}
}

func TestPut_ComesAfterWhatAMountHasNotFlushed(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{})
	_, h, _, err := w.mount.Open(t.Context(), w.write("f", "old").Ino, syscall.O_RDWR)
	if err != nil {
		t.Fatal(err)
	}
	defer h.Release()
	if _, err := h.Write(t.Context(), []byte("unflushed"), 0); err != nil {
		t.Fatal(err)
	}
	w.put("/f", "new").is(t, 204, "")
	if err := h.Fsync(t.Context(), false); err != nil {
		t.Fatal(err)
	}
	if got := string(w.get("/f").is(t, 200, "").body); got != "new" {
		t.Errorf("the file has %q", got)
	}
}

func TestRenameOfADirectoryOutOfAQuota_IsRefusedAsOnAMount(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{})
	w.ask("PUT", Prefix+"/team?mkdir", nil).is(t, 201, "")
	if err := w.meta.SetQuota(fs.QuotaOf{Path: "/team"}, &fs.LimitChange{SetBytes: true,
		Limits: fs.Limits{Bytes: 1 << 20}}); err != nil {
		t.Fatal(err)
	}
	w.ask("PUT", Prefix+"/team/d?mkdir", nil).is(t, 201, "")
	w.ask("POST", Prefix+"/team/d?rename=/d", nil).is(t, 409, "cross_device")
}
