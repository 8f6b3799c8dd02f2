package s3server

import (
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
)

func TestSettingsOfABucket_AreReportedAsNotSet(t *testing.T) {
	b := newBucket(t)
	for _, query := range []string{"lifecycle", "website", "encryption", "replication", "publicAccessBlock", "id=1&metrics"} {
		b.expect(404, b.signed("GET", "?"+query, ""))
		b.expect(501, b.signed("DELETE", "?"+query, ""))
	}
	for _, query := range []string{"logging", "notification", "accelerate", "metrics"} {
		b.expect(200, b.signed("GET", "?"+query, ""))
	}
	payment := &s3.GetBucketRequestPaymentInput{Bucket: b.name}
	if out, err := b.GetBucketRequestPayment(t.Context(), payment); err != nil || out.Payer != "BucketOwner" {
		t.Errorf("%+v, %v", out, err)
	}
	_, err := client("stranger").GetBucketRequestPayment(t.Context(), payment)
	refused(t, "an unknown account", err, "InvalidAccessKeyId")
	_, err = b.GetBucketWebsite(t.Context(), &s3.GetBucketWebsiteInput{Bucket: new("missing")})
	refused(t, "a missing bucket", err, "NoSuchBucket")
}
