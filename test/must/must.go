// Package must has the assertions that all tests share: that a step succeeds, and that something happens.
package must

import (
	"errors"
	"testing"
	"time"
)

// Succeed ends the test if one of the errors is not nil.
func Succeed(t testing.TB, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// Get returns the result of a call, and panics if the call has failed. Go allows no further argument
// beside a call with two results, so Get cannot take the test.
func Get[T any](value T, err error) T {
	Do(err)
	return value
}

// Do is Get for a call that returns only an error. Use Succeed where the test is at hand.
func Do(err error) {
	if err != nil {
		panic(err)
	}
}

// Eventually calls check until it returns nil, and ends the test with its last error after the timeout.
// The pauses grow to 250 ms, so check may start a process.
func Eventually(t testing.TB, timeout time.Duration, check func() error) {
	t.Helper()
	poll(t, timeout, 5*time.Millisecond, 250*time.Millisecond, check)
}

// Happen is Eventually for a condition that is cheap to check, and may hold only briefly.
func Happen(t testing.TB, timeout time.Duration, what string, holds func() bool) {
	t.Helper()
	poll(t, timeout, time.Millisecond, 5*time.Millisecond, func() error {
		if holds() {
			return nil
		}
		return errors.New(what)
	})
}

func poll(t testing.TB, timeout, pause, pauseMax time.Duration, check func() error) {
	t.Helper()
	for deadline := time.Now().Add(timeout); ; pause = min(2*pause, pauseMax) {
		err := check()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("not within %s: %v", timeout, err)
		}
		time.Sleep(pause)
	}
}
