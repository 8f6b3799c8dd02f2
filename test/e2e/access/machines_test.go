package access

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"strings"
	"testing"
	"time"

	"dfs/test/harness"
	"dfs/test/must"
)

// awaitRefusal waits until a command fails with a message.
func (m *bareMachine) awaitRefusal(command, message string) {
	m.t.Helper()
	m.await("if "+command+" 2>&1; then exit 1; fi", message)
}

// awaitMachines waits until "dfs machine ls" has exactly these names, roles and gateways.
func (m *bareMachine) awaitMachines(rows ...string) {
	m.t.Helper()
	m.await(`echo "[$(dfs machine ls | awk 'NR > 1 { print $1, $2, $3 }')]"`, "["+strings.Join(rows, "\n")+"]")
}

// expireCertificate gives the certificate of a client an end in the past. The node signs it again.
func (m *bareMachine) expireCertificate(node *bareMachine) {
	m.t.Helper()
	file := "/etc/dfs/tls/" + m.name + ".crt"
	issuerCert := []byte(node.run("cat /etc/dfs/tls/issuer.crt"))
	issuer := must.Get(tls.X509KeyPair(issuerCert, []byte(node.run("cat /etc/dfs/tls/issuer.key"))))
	block, rest := pem.Decode([]byte(m.run("cat " + file)))
	leaf := must.Get(x509.ParseCertificate(block.Bytes))
	leaf.NotAfter = time.Now().Add(-time.Minute)
	block.Bytes = must.Get(x509.CreateCertificate(rand.Reader, leaf, issuer.Leaf, leaf.PublicKey, issuer.PrivateKey))
	m.run("cat > " + file + " <<END\n" + string(pem.EncodeToMemory(block)) + string(rest) + "END")
}

// The node that is removed has issued the certificates of all others.
func TestNodeRemove_EndsAllAccessOfItsMachine_AndOfNoOther(t *testing.T) {
	harness.Parallel(t)
	fabric := harness.NewFabric(t)
	a, b := newBareMachine(t, fabric, "a"), newBareMachine(t, fabric, "b")
	client, ops := newBareMachine(t, fabric, "client"), newBareMachine(t, fabric, "ops")
	joins := joinCommands.FindAllString(a.setUp("dfs init"), -1)
	a.await("dfs status --ready")
	a.run("mv /etc/dfs/ca /var/dfs-ca; echo private > /var/f; dfs cp /var/f dfs:/f")
	b.setUp(joins[0])
	client.setUp(joins[1])
	b.await("dfs node ls | grep '^b .*voter.*alive'; dfs node ok-to-stop --each || true")
	client.run("dfs ca refresh")
	a.run("dfs ca issue --dir /etc/dfs/tls --role admin --name idle --out /var/idle")
	a.run("dfs ca issue --dir /etc/dfs/tls --role mount --name idle-files --out /var/m; cp /var/m/idle* /var/idle")
	a.run("dfs ca refresh --tls-dir /var/idle --addr " + fabric.Address("b"))
	ops.await("dfs ca refresh --tls-dir /var 2>&1 || true", "no node is known")
	b.awaitMachines("a admin,mount,node no", "b admin,mount,node no", "client mount no", "idle admin,mount no")

	b.await("dfs ca revoke colleague --force")
	b.await("dfs node remove a --force --yes")
	a.await("! pgrep dfsnode; cat /var/log/boot", "was removed from its cluster")
	at := " --addr " + fabric.Address("b") + " --tls-dir "
	a.awaitRefusal("dfs status"+at+"/etc/dfs/tls", "revoked")
	a.awaitRefusal("dfs cat dfs:/f"+at+"/etc/dfs/tls", "revoked")
	a.run("dfs ca issue --dir /etc/dfs/tls --role admin --name other --out /var/other")
	a.awaitRefusal("dfs status"+at+"/var/other", "had not met it")

	client.await("dfs cat dfs:/f", "private")
	a.run("dfs ca issue --dir /var/dfs-ca --role admin --name spare; dfs status" + at + "/var/dfs-ca/spare")
	ops.run(joinCommands.FindString(b.run("dfs join-token --command --role admin")))
	ops.await("dfs cat dfs:/f", "private")
	b.awaitMachines("b admin,mount,node no", "client mount no", "idle admin,mount no", "ops admin,mount no",
		"spare admin no")

	// The client has only its running mount to learn from.
	client.await("cat /etc/dfs/tls/revoked", `"Revoked":["a","issuer"]`)
	client.run("rm /etc/dfs/tls/nodes") // so that its commands ask only the node that they name
	a.run("dfs ca issue --dir /etc/dfs/tls --role node --name b --out /var/forged; cp /etc/dfs/tls/gossip.key /var/forged")
	for i, certificate := range []string{"/etc/dfs/tls", "/var/forged"} {
		a.run(fmt.Sprintf("dfsnode --dir /var/again%d --tls-dir %s --listen %s --gossip %[3]s:7411 >>/var/log/boot 2>&1 &",
			i, certificate, fabric.Address("a")))
		former := " --timeout 1s --addr " + fabric.Address("a")
		a.await("dfs status --ready --tls-dir /var/dfs-ca/spare" + former) // that directory knows of no removal
		client.awaitRefusal("dfs ls /"+former, "no longer a node of the cluster")
		b.awaitRefusal("dfs status"+former, "no longer a node of the cluster")
		a.run("pkill -KILL dfsnode")
		a.await("! pgrep dfsnode")
	}
	client.await("cat /mnt/dfs/f", "private")

	ops.run("echo '[{' >/etc/dfs/tls/revoked")
	ops.wantRefusal("dfs status", "delete /etc/dfs/tls/revoked")
	ops.wantRefusal("dfs cat dfs:/f", "delete /etc/dfs/tls/revoked")
	ops.await("rm /etc/dfs/tls/revoked; dfs ca refresh; cat /etc/dfs/tls/revoked", `"Revoked":["a",`)

	b.run("dfs ca revoke ops")
	ops.awaitRefusal("dfs status", "revoked")
	ops.awaitRefusal("dfs cat dfs:/f", "revoked")
}

func TestClient_GetsSecretsOnlyAsAGateway_AndJoinsAgainOnlyWithItsTokensRights(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "curl")
	fabric := harness.NewFabric(t)
	a, client, other := newBareMachine(t, fabric, "a"), newBareMachine(t, fabric, "client"), newBareMachine(t, fabric, "other")
	joins := joinCommands.FindAllString(a.setUp("dfs init"), -1)
	a.await("dfs status --ready")
	client.run(joins[1])

	secret := strings.TrimSpace(a.run(`dfs account add app --user 0 --json | sed 's/.*"Secret": *"\([^"]*\)".*/\1/p;d'`))
	client.run("dfs serve webdav --require-account >/var/log/webdav 2>&1 </dev/null &")
	client.await("cat /var/log/webdav", "dfs machine gateway client", "serving")
	login := "curl -fsS -X PROPFIND -H 'Depth: 0' -u app:" + secret + " http://127.0.0.1:7470/"
	client.awaitRefusal(login, "returned error")
	a.run("dfs machine gateway client")
	client.await(login)
	if r := other.try(joins[1] + " --name client"); r.Code == 0 || !strings.Contains(r.Err, "gateway") {
		t.Errorf("another machine takes the gateway's name: %+v", r)
	}
	a.run("dfs machine gateway --undo client")
	client.awaitRefusal(login, "returned error")

	other.run(joins[1])
	a.run("dfs machine gateway other")
	other.expireCertificate(a)
	if r := other.try(joins[1]); r.Code == 0 || !strings.Contains(r.Err, "dfs machine gateway other --undo") {
		t.Errorf("a gateway with an expired certificate joins: %+v", r)
	}
	a.run("dfs machine gateway other --undo")
	other.run(joins[1] + "; dfs ls /; test -e /etc/dfs/tls/other.crt")

	squashed := joinCommands.FindString(a.run("dfs join-token --command --role mount --root-squash"))
	client.wantRefusal(squashed, "dfs ca revoke client")
	client.wantRefusal(joins[1]+" --name second", "has the name client already")
	client.wantRefusal(joins[0]+" --name second", "has the name client already")
	a.wantRefusal(squashed, "is a node")
	a.run("dfs ca revoke client")
	client.awaitRefusal("dfs ls /", "revoked")
	client.await(squashed, "is now called client-")
	client.await(squashed+"; dfs ls /", "keep this machine's certificate")
	client.awaitRefusal("dfs mkdir dfs:/by-root", "denied")
	client.wantRefusal(joins[1], "other restrictions")
	a.await("dfs machine ls", "mount?root-squash")
}
