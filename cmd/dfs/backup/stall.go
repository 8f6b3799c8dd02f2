package backup

import (
	"context"
	"io"
	"net/http"
	"os"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
)

// stallMax is how long a request may make no progress.
const stallMax = 2 * time.Minute

// stallGuard ends requests that hang, also in the middle of an object, so that they are repeated.
type stallGuard struct{ next s3.HTTPClient }

func (g stallGuard) Do(r *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(r.Context())
	timer := time.AfterFunc(stallMax, func() { cancel(os.ErrDeadlineExceeded) })
	defer timer.Stop()
	if r = r.WithContext(ctx); r.Body != nil && r.Body != http.NoBody {
		r.Body = sentBody{r.Body, timer}
	}
	reply, err := g.next.Do(r)
	if err != nil {
		cancel(nil)
		return nil, err
	}
	reply.Body = receivedBody{reply.Body, timer, cancel}
	return reply, nil
}

// sentBody is read whenever the server has taken some bytes.
type sentBody struct {
	io.ReadCloser
	timer *time.Timer
}

func (b sentBody) Read(p []byte) (int, error) {
	b.timer.Reset(stallMax)
	return b.ReadCloser.Read(p)
}

// receivedBody counts only the time in which its reader waits.
type receivedBody struct {
	io.ReadCloser
	timer  *time.Timer
	cancel context.CancelCauseFunc
}

func (b receivedBody) Read(p []byte) (int, error) {
	b.timer.Reset(stallMax)
	defer b.timer.Stop()
	return b.ReadCloser.Read(p)
}

func (b receivedBody) Close() error {
	defer b.cancel(nil)
	return b.ReadCloser.Close()
}
