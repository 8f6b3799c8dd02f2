package s3server

import (
	"testing"

	"github.com/versity/versitygw/s3api/utils"
)

// The library treats a nil time as the absence of a condition.
func TestLibrary_IgnoresConditionsThatItCannotUse(t *testing.T) {
	for _, date := range []string{"yesterday", "2999-01-01T00:00:00Z"} {
		if got := utils.ParsePreconditionDateHeader(date); got != nil {
			t.Errorf("%q is parsed as %v: check whether checkCondition still has to refuse it", date, got)
		}
	}
}
