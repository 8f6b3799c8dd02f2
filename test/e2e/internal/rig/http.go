package rig

import (
	"io"
	"net/http"
	"testing"
	"time"

	"dfs/test/harness"
)

func HTTPGet(t *testing.T, url string) (int, string) {
	t.Helper()
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: 10 * time.Second}
	resp, err := client.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close() // read only
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(body)
}

// HTTPStatus runs curl and returns the HTTP status.
func HTTPStatus(t *testing.T, args ...string) string {
	t.Helper()
	return harness.Run(t, append([]string{"curl", "-sS", "-o", "/dev/null", "-w", "%{http_code}"}, args...)...)
}
