package fusemetrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"dfs/fs"
)

// RegisterCertificate adds the metrics of a mount's certificate. ends returns zeros without TLS.
func RegisterCertificate(r prometheus.Registerer, ends func() (own, authority fs.Time)) {
	gauge := func(name, help string, end func() fs.Time) {
		r.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help},
			func() float64 { return float64(end().Std().Unix()) }))
	}
	gauge("dfs_certificate_end_timestamp_seconds", "When the certificate of this mount ends; 0 without TLS.",
		func() fs.Time { own, _ := ends(); return own })
	gauge("dfs_authority_end_timestamp_seconds", "When the certificate authority ends, by this mount's ca.crt; 0 without TLS.",
		func() fs.Time { _, authority := ends(); return authority })
}
