package backup

import (
	"errors"
	"net/http"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/smithy-go"

	"dfs/test/must"
)

func TestDiskThatIsUnmountedDuringABackup_LeavesNoPlaceBelowIt(t *testing.T) {
	for _, takes := range []time.Duration{0, time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			w, d := newWorld(t), openDir(t)
			w.backUpVersions(d, 1)
			w.replaceFile()
			unmount := sync.OnceFunc(func() {
				must.Succeed(t, errors.Join(os.Rename(d.path, d.path+".disk"), os.Mkdir(d.path, 0o700)))
				time.Sleep(takes)
			})
			r, err := d.Create(t.Context(), CreateConfig{Cluster: "c1", From: w, Progress: func(_, _ uint64) { unmount() }})
			if r != nil || !errors.Is(err, errPlaceGone) || must.Get(d.Exists(t.Context())) {
				t.Errorf("%+v, %v", r, err)
			}
		})
	}
}

func TestFullBucket_IsToldFromMissingRights(t *testing.T) {
	for _, c := range []struct {
		what, message string
		want          error
	}{
		{"write", "Forbidden: Bucket size quota is reached", errFull}, {"write", "Cannot upload files, storage cap exceeded.", errFull},
		{"read", "Cannot download file, download bandwidth or transaction (Class B) cap exceeded.", errDenied},
		{"write", "Access Denied", errDenied},
	} {
		if err := new(bucket).explain(c.what, "f", &smithy.GenericAPIError{Code: "AccessDenied", Message: c.message}); !errors.Is(err, c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestBucketThatKeepsVersions_IsExplained(t *testing.T) {
	imitate(t, func(t *testing.T, m *imitation) {
		w, d := newWorld(t), m.open(t)
		if r := create(t, d, w, 1); r.KeepsVersions {
			t.Errorf("without versions: %+v", r)
		}
		m.rule = func(_ *http.Request, _ string, reply http.Header) string {
			reply.Set("X-Amz-Version-Id", "4")
			return ""
		}
		if r := create(t, d, w, 1); !r.KeepsVersions {
			t.Errorf("with versions: %+v", r)
		}
		m.setQuota(0)
		_, err := tryCreate(t.Context(), d.Repository, w, 1)
		requireMessage(t, err, "old versions")
	})
}
