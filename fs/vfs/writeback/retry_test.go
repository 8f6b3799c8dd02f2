package writeback

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"dfs/fs"
)

func TestRetryRules_KeepTheIDOfATransactionThatMayBeInTheLog(t *testing.T) {
	for code := fs.CodeOK + 1; code <= fs.CodeInternal+1; code++ {
		err := fmt.Errorf("commit: %w", fs.FromCode(code))
		if v := retryRuleOf(err, deciding); (v == newID) != (code == fs.CodeAborted) {
			t.Errorf("%v without a result has the rule %d", err, v)
		}
		for _, p := range []phase{refusedTx, refusedOp} {
			if retryRuleOf(err, p) == sameID {
				t.Errorf("%v in phase %d is sent again, and would get the stored refusal for ever", err, p)
			}
		}
	}
}

func TestRetryRules_DropNoDataAfterAFailureThatMayPass(t *testing.T) {
	for _, err := range []error{fs.ErrUnavailable, fs.ErrTimeout, fs.ErrNotLeader, fs.ErrBusy, fs.ErrClosed, fs.ErrNoSpace,
		fs.ErrCorrupt, fs.ErrWrongCluster, fs.ErrRemoved, fs.ErrConflict, fs.ErrAborted, fs.ErrInternal,
		context.DeadlineExceeded, errors.New("connection reset")} {
		for _, p := range []phase{preparing, deciding, refusedTx} {
			if retryRuleOf(err, p) == final {
				t.Errorf("%v is final in phase %d", err, p)
			}
		}
	}
}

func TestRetryRules_EndAFlushThatCanNeverSucceed(t *testing.T) {
	for _, err := range []error{fs.ErrFenced, fs.ErrPermission, fs.ErrReadOnly, fs.ErrQuota, fs.ErrTooLarge, damagedBlob{fs.ErrCorrupt}} {
		for p := range phases {
			if retryRuleOf(err, p) != final {
				t.Errorf("%v is not final in phase %d", err, p)
			}
		}
	}
}
