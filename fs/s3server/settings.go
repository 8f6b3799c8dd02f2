package s3server

import (
	"context"
	"encoding/xml"
	"fmt"
	"net/http"

	"github.com/gofiber/fiber/v3"
	"github.com/versity/versitygw/s3err"
)

const emptyList = "<IsTruncated>false</IsTruncated>"

// unsetSettings has S3's replies for settings of a bucket that are not set. The library would send 501. A
// row with a code and an element is a list, and the code is for a request for one id.
var unsetSettings = []struct{ parameter, code, element, content string }{
	{"lifecycle", "NoSuchLifecycleConfiguration", "", ""},
	{"website", "NoSuchWebsiteConfiguration", "", ""},
	{"encryption", "ServerSideEncryptionConfigurationNotFoundError", "", ""},
	{"replication", "ReplicationConfigurationNotFoundError", "", ""},
	{"publicAccessBlock", "NoSuchPublicAccessBlockConfiguration", "", ""},
	{"logging", "", "BucketLoggingStatus", ""},
	{"notification", "", "NotificationConfiguration", ""},
	{"accelerate", "", "AccelerateConfiguration", ""},
	{"requestPayment", "", "RequestPaymentConfiguration", "<Payer>BucketOwner</Payer>"},
	{"analytics", "NoSuchConfiguration", "ListBucketAnalyticsConfigurationResult", emptyList},
	{"intelligent-tiering", "NoSuchConfiguration", "ListBucketIntelligentTieringConfigurationsOutput", emptyList},
	{"inventory", "NoSuchConfiguration", "ListInventoryConfigurationsResult", emptyList},
	{"metrics", "NoSuchConfiguration", "ListMetricsConfigurationsResult", emptyList},
}

// replyUnset answers a request that reads one of the unsetSettings, and does nothing for any other. The
// caller has checked the signature and the bucket.
func replyUnset(ctx context.Context) error {
	c := extrasOf(ctx).request
	if c == nil || c.Method() != http.MethodGet || isObject(c) {
		return nil
	}
	query := c.Request().URI().QueryArgs()
	for _, s := range unsetSettings {
		if !query.Has(s.parameter) {
			continue
		}
		if s.element == "" || s.code != "" && query.Has("id") {
			return s3err.APIError{Code: s.code, HTTPStatusCode: http.StatusNotFound,
				Description: "The bucket has no configuration for " + s.parameter + "."}
		}
		amend(ctx, func(c fiber.Ctx) {
			if r := c.Response(); r.StatusCode() == http.StatusNotImplemented {
				r.SetStatusCode(http.StatusOK)
				r.SetBodyString(fmt.Sprintf(`%s<%s xmlns="http://s3.amazonaws.com/doc/2006-03-01/">%s</%[2]s>`,
					xml.Header, s.element, s.content))
			}
		})
	}
	return nil
}
