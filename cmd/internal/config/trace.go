package config

import (
	"net/url"
	"strings"

	"github.com/spf13/pflag"
)

type Trace struct {
	Endpoint string  // URL of the collector; empty: no traces
	Sample   float64 // share of requests to trace, 0 to 1
}

// otlpEndpoint is OpenTelemetry's standard environment variable for the collector.
const otlpEndpoint = "OTEL_EXPORTER_OTLP_ENDPOINT="

func (t *Trace) register(flags *pflag.FlagSet) {
	flags.StringVar(&t.Endpoint, "trace-endpoint", "", "send OpenTelemetry traces to this collector, "+
		"an OTLP/HTTP URL such as http://127.0.0.1:4318 (default: $OTEL_EXPORTER_OTLP_ENDPOINT, or none)")
	flags.Float64Var(&t.Sample, "trace-sample", 0.01, "share of requests to trace, 0 to 1")
}

// FromEnv sets the endpoint from OpenTelemetry's standard variable, unless it is set already.
func (t *Trace) FromEnv(env []string) {
	for _, v := range env {
		if endpoint, ok := strings.CutPrefix(v, otlpEndpoint); ok && t.Endpoint == "" {
			t.Endpoint = endpoint
		}
	}
}

func (t *Trace) validate() error {
	if !(t.Sample >= 0 && t.Sample <= 1) { // NaN included
		return usagef("--trace-sample %v: want 0 to 1", t.Sample)
	}
	if t.Endpoint == "" {
		return nil
	}
	if u, err := url.Parse(t.Endpoint); err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
		return usagef("--trace-endpoint %q: want http://HOST:PORT or https://HOST:PORT", t.Endpoint)
	}
	return nil
}
