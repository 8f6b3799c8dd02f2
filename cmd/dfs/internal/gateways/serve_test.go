package gateways

import (
	"testing"
)

func TestDomain_IsANameInDNS(t *testing.T) {
	for text, want := range map[string]string{
		"localhost": "localhost", "S3.Example.com.": "s3.example.com", "*.s3.example.com": "s3.example.com",
		"": "", "https://s3.example.com": "", "s3.example.com:443": "", "10.0.0.1": "", "a..b": "",
	} {
		if got, err := parseDomain(text); got != want || (err == nil) != (want != "") {
			t.Errorf("%q: %q, %v", text, got, err)
		}
	}
}
