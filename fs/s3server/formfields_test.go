package s3server

import (
	"bytes"
	"fmt"
	"mime/multipart"
	"net/http"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"

	"dfs/test/must"
)

// form returns an upload of seven bytes for each file name. Its policy allows the keys "scan-…".
func (b *bucket) form(key string, fieldsAsFiles bool, names ...string) *http.Request {
	form := must.Get(s3.NewPresignClient(b.Client).PresignPostObject(b.t.Context(), &s3.PutObjectInput{Bucket: b.name, Key: &key},
		func(o *s3.PresignPostOptions) {
			o.Conditions = []any{[]any{"starts-with", "$key", "scan-"}, []any{"starts-with", "$x-amz-meta-name", ""},
				[]any{"content-length-range", 7, 7}}
		}))
	form.Values["x-amz-meta-name"] = fileNameVariable
	var body bytes.Buffer
	w := multipart.NewWriter(&body)
	for name, value := range form.Values {
		if fieldsAsFiles {
			fmt.Fprint(must.Get(w.CreateFormFile(name, name)), value)
		} else {
			must.Do(w.WriteField(name, value))
		}
	}
	for _, name := range names {
		fmt.Fprint(must.Get(w.CreateFormFile("file", name)), "content")
	}
	must.Do(w.Close())
	r := must.Get(http.NewRequestWithContext(b.t.Context(), "POST", "http://"+world.addr+"/"+*b.name, &body))
	r.Header.Set("Content-Type", w.FormDataContentType())
	return r
}

func TestForm_StoresEachFileUnderItsOwnName(t *testing.T) {
	b := newBucket(t)
	b.expect(204, b.form("scan-${filename}", false, "1"))
	b.expect(204, b.form("scan-${filename}", true, `C:\Users\2`))
	b.expect(204, b.form("${filename}", false, "../scan-3"))
	b.expect(204, b.form("scan-4", false, ""))
	b.expect(403, b.form("${filename}", false, "other"))
	b.expect(400, b.form("scan-${filename}", false, ""))
	b.expect(400, b.form("scan-${filename}", false, "5", "6"))
	b.expect(400, b.form("scan-7", true))
	for n := range 4 {
		b.has(fmt.Sprint("scan-", n+1), "content")
	}
	if out, _ := b.get("scan-2"); out.Metadata["name"] != "2" {
		t.Errorf("the metadata is %v", out.Metadata)
	}
}
