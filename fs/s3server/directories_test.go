package s3server

import (
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"dfs/fs"
	"dfs/fs/vfs"
)

func TestLastObject_LeavesADirectoryThatSomebodyHasMadeOrSetUp(t *testing.T) {
	b := newBucket(t)
	if _, err := world.mount.Mkdir(t.Context(), vfs.Caller{}, b.dir, "mount", 0o755); err != nil {
		t.Fatal(err)
	}
	b.put("before/", "")
	dirs := []string{"mount", "before", "after", "quota", "mode", "owner", "acl", "plain"}
	for _, dir := range dirs {
		b.put(dir+"/sub/f", "x")
	}
	b.put("after/", "")
	b.chmod("mode", 0o700)
	b.setattr("owner", fs.Setattr{Set: fs.SetUID, UID: 7})
	if err := world.mount.Setxattr(t.Context(), b.attr("acl").Ino, fs.XattrACLDefault, []byte(privateACL), 0); err != nil {
		t.Fatal(err)
	}
	b.expect(204, b.signed("DELETE", "/quota/sub/missing", ""))
	b.put("quota/f", "x")
	b.expect(204, b.signed("DELETE", "/quota/sub/f", ""))
	if err := world.meta.SetQuota(fs.QuotaOf{Path: "/" + *b.name + "/quota"}, &fs.LimitChange{SetInodes: true,
		Limits: fs.Limits{Inodes: 1000}}); err != nil {
		t.Fatal(err)
	}
	b.expect(204, b.signed("DELETE", "/quota/f", ""))
	for _, dir := range dirs {
		b.expect(204, b.signed("DELETE", "/"+dir+"/sub/f", ""))
		if b.exists(dir) != (dir != "plain") || b.exists(dir+"/sub") {
			t.Errorf("%s exists: %v, its subdirectory: %v", dir, b.exists(dir), b.exists(dir+"/sub"))
		}
	}
}

// Clients empty a bucket by deleting the keys of a listing, in their order.
func TestDeletingAllListedKeys_EmptiesABucket(t *testing.T) {
	b := newBucket(t)
	_, err := b.PutObject(t.Context(), &s3.PutObjectInput{Bucket: b.name, Key: aws.String("a/b/"),
		Metadata: map[string]string{"mode": "16877"}})
	if err != nil {
		t.Fatal(err)
	}
	b.put("a/b/c/f", "x")
	if out, _ := b.get("a/b/"); out.Metadata["mode"] != "16877" {
		t.Errorf("the directory has the metadata %v", out.Metadata)
	}
	keys, err := b.keys("", "")
	if err != nil || strings.Join(keys, " ") != "a/b/ a/b/c/f" {
		t.Fatalf("%q, %v", keys, err)
	}
	for _, key := range keys {
		b.expect(204, b.signed("DELETE", "/"+key, ""))
	}
	b.expect(204, b.signed("DELETE", "", ""))
}
