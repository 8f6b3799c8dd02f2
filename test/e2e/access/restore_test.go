package access

import (
	"strings"
	"testing"

	"dfs/test/harness"
)

// The client's certificate is from a node that is revoked, so only its record makes it valid.
func TestRestore_BringsBackMachinesAndGateways(t *testing.T) {
	harness.Parallel(t)
	fabric := harness.NewFabric(t)
	a := newBareMachine(t, fabric, "a")
	a.setUp("dfs init")
	a.await("dfs status --ready")
	a.run(`dfs ca issue --dir /etc/dfs/ca --role node --name gone --host gone --out /var/gone
		for m in client thief; do dfs ca issue --dir /var/gone --role mount --name $m --out /var/$m; done`)
	at := " --addr " + fabric.Address("a") + " --tls-dir "
	a.run("echo private > /var/f; dfs cp /var/f dfs:/f; for m in client thief; do dfs ls /" + at + "/var/$m; done")
	a.awaitMachines("a admin,mount,node no", "client mount no", "thief mount no")
	a.run(`for m in client thief; do dfs machine gateway $m; done
		for m in gone issuer thief; do dfs ca revoke --force $m; done; dfs backup /var/backups`)

	a.run("kill $(pgrep dfsnode); while pgrep dfsnode; do sleep 0.1; done; mv /var/lib/dfs /var/lost")
	a.run("dfsnode --name a --tls-dir /etc/dfs/tls --bootstrap-expect 1 --listen " + fabric.Address("a") +
		":7400 >>/var/log/boot 2>&1 </dev/null &")
	a.await("dfs status --ready")
	if out := a.run("dfs restore /var/backups 2>&1"); strings.Contains(out, "warning: ") {
		t.Errorf("the restore has printed:\n%s", out)
	}
	a.awaitMachines("a admin,mount,node no", "client mount yes")
	a.awaitRefusal("dfs cat dfs:/f"+at+"/var/thief", "revoked")
	a.await("dfs cat dfs:/f"+at+"/var/client", "private")
}
