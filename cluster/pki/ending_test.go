package pki

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/test/must"
)

func TestEndingClient_IsKnownOnlyWhileItsRenewalFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca, log := authorityIn(t), &bytes.Buffer{}
		node := open(t, issue(t, ca, Request{Role: RoleNode, Name: "n"}), RoleNode, nil)
		listener := must.Get(node.ServerOrEnrol().GetConfigForClient(&tls.ClientHelloInfo{}))
		var isMended atomic.Bool
		for name, age := range map[string]time.Duration{"refused": 80 * day, "was-off": 80 * day, "only-due": 65 * day} {
			var logger *slog.Logger
			if name == "refused" {
				logger = slog.New(slog.NewTextHandler(log, nil))
			}
			c := open(t, issue(t, ca, Request{Role: RoleMount, Name: name, From: time.Now().Add(-age)}), RoleMount, logger)
			c.KeepRenewed(func(ctx context.Context, own *x509.Certificate, csr []byte) ([]byte, error) {
				must.Do(listener.VerifyConnection(tls.ConnectionState{PeerCertificates: []*x509.Certificate{own}}))
				if name != "was-off" && !isMended.Load() {
					return nil, fs.ErrUnavailable
				}
				return signWith(issuerOf(t, ca))(ctx, own, csr)
			})
		}
		for range 60 {
			time.Sleep(90 * time.Second) // fake time
			if list := node.EndingClients(); len(list) != 1 || list[0].Name != "refused" {
				t.Fatalf("at %v: %v", time.Now(), list)
			}
		}
		isMended.Store(true)
		time.Sleep(urgentRetryMax + forgetAfter)
		synctest.Wait()
		if list, lines := node.EndingClients(), strings.Count(log.String(), "level=ERROR"); len(list) > 0 || lines > 10 {
			t.Errorf("after the renewal: %v, and %d errors in the log", list, lines)
		}
	})
}
