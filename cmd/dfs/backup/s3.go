package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"dfs/cmd/dfs/internal/bulk"

	"github.com/aws/aws-sdk-go-v2/aws"
	awsmiddleware "github.com/aws/aws-sdk-go-v2/aws/middleware"
	"github.com/aws/aws-sdk-go-v2/aws/ratelimit"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/feature/s3/transfermanager"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"
)

const (
	s3Scheme       = "s3://"
	s3Region       = "us-east-1" // if none is configured; most other servers ignore it
	s3Attempts     = 10          // unless AWS_MAX_ATTEMPTS is set; about a minute
	s3AbortTimeout = 30 * time.Second
)

// bucket stores objects in S3, or in another server with the same protocol.
type bucket struct {
	client  *s3.Client
	uploads *transfermanager.Client
	name    string
	prefix  string // of the keys; empty, or ends with a slash

	isVersioned atomic.Bool // a reply has shown that the bucket keeps replaced and deleted objects
}

// openBucket takes the address, the region and the credentials from where all programs of AWS look
// for them: environment variables, the files in ~/.aws, and the services of a cloud.
func openBucket(ctx context.Context, url string) (*bucket, error) {
	name, prefix, _ := strings.Cut(strings.TrimPrefix(url, s3Scheme), "/")
	if prefix = strings.Trim(prefix, "/"); prefix != "" {
		prefix += "/"
	}
	if name == "" {
		return nil, fmt.Errorf("%s names no bucket; want %sBUCKET/PREFIX", url, s3Scheme)
	}
	cfg, err := config.LoadDefaultConfig(ctx,
		config.WithHTTPClient(awshttp.NewBuildableClient().WithTransportOptions(func(t *http.Transport) {
			t.ResponseHeaderTimeout, t.MaxIdleConnsPerHost = stallMax, bulk.ReadsMax
		})))
	if err != nil {
		return nil, fmt.Errorf("read the configuration of S3: %w", err)
	}
	if _, err := cfg.Credentials.Retrieve(ctx); err != nil {
		return nil, fmt.Errorf("no credentials for %s: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE: "+
			"%w", url, err)
	}
	client := s3.NewFromConfig(cfg, func(o *s3.Options) {
		if o.Region == "" {
			o.Region = s3Region
		}
		adaptToServer(o, &cfg)
		o.HTTPClient = stallGuard{o.HTTPClient}
		o.ResponseChecksumValidation = aws.ResponseChecksumValidationWhenRequired // everything has checksums of its own
		o.Retryer = retry.NewStandard(func(o *retry.StandardOptions) {
			o.MaxAttempts, o.RateLimiter = s3Attempts, ratelimit.None
			o.Retryables = append(o.Retryables, // Google throttles with this status
				retry.RetryableHTTPStatusCode{Codes: map[int]struct{}{http.StatusTooManyRequests: {}}})
		})
	})
	uploads := transfermanager.New(client, func(o *transfermanager.Options) {
		o.RequestChecksumCalculation = client.Options().RequestChecksumCalculation
		o.FailTimeout = s3AbortTimeout
	})
	return &bucket{client: client, uploads: uploads, name: name, prefix: prefix}, nil
}

func (b *bucket) String() string { return s3Scheme + b.name + "/" + strings.TrimSuffix(b.prefix, "/") }

func (b *bucket) key(name string) *string { return aws.String(b.prefix + name) }

func (b *bucket) lock(ctx context.Context) (context.Context, func() error, error) {
	return lockWithObject(ctx, b)
}

func (b *bucket) lifetime(ctx context.Context, o object) (time.Duration, error) {
	out, err := b.client.HeadObject(ctx, &s3.HeadObjectInput{Bucket: &b.name, Key: b.key(o.name)})
	switch status := statusOf(err); {
	case status == http.StatusNotImplemented, status == http.StatusForbidden:
		return 0, nil
	case status == http.StatusNotFound:
		return 0, os.ErrNotExist
	case err != nil:
		return 0, b.explain("examine", o.name, err)
	}
	if reply, ok := awsmiddleware.GetRawResponse(out.ResultMetadata).(*smithyhttp.Response); ok {
		if at, expires := expiryIn(reply.Header); expires {
			return max(at.Sub(o.modified), time.Second), nil
		}
	}
	return 0, nil
}

// statusOf returns the HTTP status of an error, or 0.
func statusOf(err error) int {
	if e, ok := errors.AsType[*smithyhttp.ResponseError](err); ok {
		return e.HTTPStatusCode()
	}
	return 0
}

func (b *bucket) put(ctx context.Context, name string, content io.Reader) error {
	in := &transfermanager.UploadObjectInput{Bucket: &b.name, Key: b.key(name), Body: content}
	if s, ok := content.(sized); ok {
		in.ContentLength = aws.Int64(s.Size())
	}
	out, err := b.uploads.UploadObject(ctx, in)
	if err == nil && out.VersionID != nil && *out.VersionID != "" && *out.VersionID != "null" {
		b.isVersioned.Store(true)
	}
	return b.explain("write", name, err)
}

func (b *bucket) get(ctx context.Context, name string) (io.ReadCloser, error) {
	open := func(off int64) (io.ReadCloser, error) {
		in := &s3.GetObjectInput{Bucket: &b.name, Key: b.key(name)}
		if off > 0 {
			in.Range = aws.String(fmt.Sprintf("bytes=%d-", off))
		}
		out, err := b.client.GetObject(ctx, in)
		if err != nil {
			return nil, b.explain("read", name, err)
		}
		return out.Body, nil
	}
	body, err := open(0)
	if err != nil {
		return nil, err
	}
	return &download{open: open, body: body}, nil
}

func (b *bucket) list(ctx context.Context, below string) iter.Seq2[object, error] {
	if below != "" {
		below += "/"
	}
	return func(yield func(object, error) bool) {
		pages := s3.NewListObjectsV2Paginator(b.client, &s3.ListObjectsV2Input{Bucket: &b.name, Prefix: b.key(below)})
		for pages.HasMorePages() {
			page, err := pages.NextPage(ctx)
			if err == nil {
				err = checkPage(page, b.prefix+below)
			}
			if err != nil {
				yield(object{}, b.explain("list", below, err))
				return
			}
			for _, o := range page.Contents {
				name := strings.TrimPrefix(aws.ToString(o.Key), b.prefix)
				if strings.HasSuffix(name, "/") || name == "" {
					continue // some programs make such objects to show a directory
				}
				listed := object{name: name, size: aws.ToInt64(o.Size), modified: aws.ToTime(o.LastModified),
					isArchived: slices.Contains(archiveClasses, o.StorageClass)}
				if now, ok := awsmiddleware.GetServerTime(page.ResultMetadata); ok {
					listed.age = now.Sub(listed.modified)
				}
				if !yield(listed, nil) {
					return
				}
			}
		}
	}
}

var archiveClasses = []types.ObjectStorageClass{types.ObjectStorageClassGlacier, types.ObjectStorageClassDeepArchive}

// checkPage fails for a page that cannot be a part of the list of a prefix. A server or a proxy may
// reply "200 OK" without a list, which the client of AWS takes for an empty one.
func checkPage(page *s3.ListObjectsV2Output, prefix string) error {
	switch {
	case page.IsTruncated == nil:
		return errors.New("the server has answered without a list")
	case *page.IsTruncated && aws.ToString(page.NextContinuationToken) == "":
		return errors.New("the server has sent a part of the list, but not where it continues")
	}
	for _, o := range page.Contents {
		if key := aws.ToString(o.Key); !strings.HasPrefix(key, prefix) {
			return fmt.Errorf("the server has listed %q, which was not asked for", key)
		}
	}
	return nil
}

func (b *bucket) remove(ctx context.Context, name string) error {
	out, err := b.client.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: &b.name, Key: b.key(name)})
	if err == nil && aws.ToBool(out.DeleteMarker) {
		b.isVersioned.Store(true)
	}
	if err = b.explain("delete", name, err); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

func (r *Repository) isBucket() bool {
	_, is := r.plain().objects.(*bucket)
	return is
}

func (r *Repository) keepsVersions() bool {
	b, isBucket := r.plain().objects.(*bucket)
	return isBucket && b.isVersioned.Load()
}

// sync has nothing to do: S3 responds when the object is stored.
func (b *bucket) sync() error { return nil }

// fullMessages matches how Garage and Backblaze B2 say that a bucket is full. Both reply with the code for
// missing rights. B2 also has caps on reads and lists, so only the reply to a write counts.
var fullMessages = regexp.MustCompile(`(?i)quota is reached|cap exceeded`)

// explain adds to an error what the user can do about it.
func (b *bucket) explain(what, name string, err error) error {
	if err == nil {
		return nil
	}
	code, message, status := "", "", statusOf(err)
	if e := smithy.APIError(nil); errors.As(err, &e) {
		code, message, err = e.ErrorCode(), e.ErrorMessage(), e // without the layers of the client, which say nothing more
	}
	isFull := status == http.StatusInsufficientStorage || strings.HasSuffix(code, "QuotaExceeded") ||
		what == "write" && fullMessages.MatchString(message)
	what = fmt.Sprintf("%s %s%s/%s%s", what, s3Scheme, b.name, b.prefix, name)
	if isFull {
		if b.isVersioned.Load() {
			return fmt.Errorf("%s: %w: %w; the bucket also keeps deleted objects as old versions, "+
				"so give it a lifecycle rule that expires these", what, err, errFull)
		}
		return fmt.Errorf("%s: %w: %w", what, err, errFull)
	}
	switch code {
	case "InvalidObjectState":
		return fmt.Errorf("%s: %w; retrieve the archived objects with the storage's tools (aws s3api restore-object), "+
			"and repeat the command; such a rule should apply only to %s%s/", what, errArchived, b.prefix, blobsDir)
	case "RetentionPolicyNotMet", "ObjectUnderActiveHold", "FileImmutable", "ObjectLockedByBucketPolicy":
		return fmt.Errorf("%s: %w: the bucket retains the object: %w", what, errRefused, err)
	case "SecondLevelDomainForbidden", "PathStyleDomainForbidden", "VirtualHostDomainRequired":
		return fmt.Errorf("%s: the server wants the bucket in the host name; set addressing_style = virtual for s3 "+
			"in ~/.aws/config: %w", what, err)
	case "NoSuchKey":
		return fmt.Errorf("%s: %w", what, os.ErrNotExist)
	case "NoSuchBucket":
		return fmt.Errorf("%s: the bucket %s does not exist; create it, or correct its name", what, b.name)
	case "AccessDenied":
		return fmt.Errorf("%s: %w: the credentials must permit to list the bucket, and to read, "+
			"write and delete its objects: %w", what, errDenied, err)
	case "InvalidAccessKeyId", "SignatureDoesNotMatch", "InvalidToken", "ExpiredToken":
		return fmt.Errorf("%s: the server refuses the credentials; check AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, "+
			"or the profile: %w", what, err)
	case "PermanentRedirect", "AuthorizationHeaderMalformed", "IllegalLocationConstraintException":
		return fmt.Errorf("%s: the bucket is in another region; set AWS_REGION: %w", what, err)
	}
	return fmt.Errorf("%s: %w", what, err)
}

// download reads an object. If the connection breaks, it continues where it was. The client of AWS
// repeats only requests, but a dump may be read for minutes.
type download struct {
	open     func(off int64) (io.ReadCloser, error)
	body     io.ReadCloser
	off      int64
	failures int // since the last byte
}

func (d *download) Read(p []byte) (int, error) {
	n, err := d.body.Read(p)
	if n > 0 {
		d.off += int64(n)
		d.failures = 0
	}
	if err == nil || errors.Is(err, io.EOF) || d.failures == s3Attempts {
		return n, err
	}
	d.failures++
	body, again := d.open(d.off)
	if again != nil {
		return n, errors.Join(err, again)
	}
	_ = d.body.Close() // it has failed already
	d.body = body
	return n, nil
}

func (d *download) Close() error { return d.body.Close() }
