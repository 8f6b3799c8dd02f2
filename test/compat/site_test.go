package compat

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"dfs/test/harness"
)

// site is what a team has set up with a release, by that release's manual.
type site struct {
	t       *testing.T
	fabric  *harness.Fabric
	a, b, c *harness.Machine // the nodes; a has made the cluster, and b makes its backups
	client  *harness.Machine // it mounts, and runs the S3 server
	ops     *harness.Machine // an operator's machine, which keeps the authority in /var/dfs-ca
	mirror  *harness.Machine // the only node of the second cluster; it runs "dfs mirror follow"

	services map[*harness.Machine][]string // that are enabled
	rounds   int                           // of work
}

// serviceCommands has what the units of the package run. All but the first have options in /etc/default.
var serviceCommands = map[string]string{
	"dfsnode":    "dfsnode --config /etc/dfs/dfsnode.yaml",
	"dfs-s3":     "dfs serve s3 $OPTIONS",
	"dfs-backup": "dfs backup $OPTIONS",
	"dfs-mirror": "dfs mirror follow $OPTIONS",
}

var joinCommand = regexp.MustCompile(`echo \S+ \| dfs join \S+`)

func newSite(t *testing.T, r *harness.Release) *site {
	harness.NeedProgram(t, "curl", "start-stop-daemon")
	s := &site{t: t, fabric: harness.NewFabric(t), services: map[*harness.Machine][]string{}}
	programs := filepath.Dir(r.Program(t, "dfs"))
	s.a, s.b, s.c = s.newMachine("a", programs), s.newMachine("b", programs), s.newMachine("c", programs)
	s.client, s.ops, s.mirror = s.newMachine("client", programs), s.newMachine("ops", programs), s.newMachine("x", programs)
	s.formCluster()
	s.startGateway()
	s.startBackups()
	s.startMirror()
	return s
}

// newMachine returns a machine with the user alice.
func (s *site) newMachine(name, programs string) *harness.Machine {
	m := s.fabric.NewMachine(name, programs)
	m.Run("useradd --uid 4001 --user-group alice")
	return m
}

func (s *site) address(m *harness.Machine) string { return s.fabric.Address(m.Name) }

// nodes returns the addresses of the primary.
func (s *site) nodes() string { return s.address(s.a) + "," + s.address(s.b) + "," + s.address(s.c) }

func (s *site) formCluster() {
	printed := s.a.Run("dfs init")
	joins := joinCommand.FindAllString(printed, -1)
	if len(joins) != 3 {
		s.t.Fatalf("dfs init has printed:\n%s", printed)
	}
	s.enable(s.a, "dfsnode")
	s.a.Await("dfs status --ready")
	for _, m := range []*harness.Machine{s.b, s.c} {
		m.Run(joins[0])
		s.enable(m, "dfsnode")
	}
	s.a.Await("test $(dfs node ls | grep -c ' alive ') = 3; dfs node ok-to-stop --each")
	s.client.Run(joins[1] + "; mount /mnt/dfs")
	s.ops.Run(joins[2])
	s.a.CopyTo(s.ops, "/etc/dfs/ca", "/var/dfs-ca")
	s.a.Run("rm -r /etc/dfs/ca")
}

// startGateway makes three accounts: alice is a user, app has only a directory, and all has no option.
func (s *site) startGateway() {
	s.client.Run(`cd /mnt/dfs; mkdir -p data/app/bucket data/alice/bucket; chown -R alice: data/alice
		(umask 077; echo private >data/alice/bucket/of-root); dfs sync .`)
	s.ops.Run(`cd /var; mkdir secrets; dfs account add app --directory /data/app >secrets/app
		dfs account add alice --user alice --directory /data/alice >secrets/alice; dfs account add all >secrets/all
		dfs ca issue --role mount --name gateway`)
	s.ops.CopyTo(s.client, "/var/secrets", "/var/secrets")
	s.ops.CopyTo(s.client, "/var/dfs-ca/gateway", "/etc/dfs/tls-gateway")
	s.client.Run("chown -R dfs: /etc/dfs/tls-gateway")
	s.enable(s.client, "dfs-s3", "DFS_ADDR="+s.nodes(), "DFS_TLS_DIR=/etc/dfs/tls-gateway")
}

func (s *site) startBackups() {
	s.b.Run("mkdir /var/backups; chown dfs: /var/backups")
	s.enable(s.b, "dfs-backup", `OPTIONS="--every 10s --keep 1000 /var/backups"`)
}

func (s *site) startMirror() {
	s.ops.Run(`cd /var; dfs ca issue --role node --name x --host ` + s.address(s.mirror) + `
		dfs ca issue --role admin --name mirror; dfs ca issue --role mount --name mirror-files --out dfs-ca/mirror`)
	s.mirror.Run(`mkdir /etc/dfs; install -d -o dfs /var/lib/dfs
		printf 'name: x\ntls-dir: /etc/dfs/tls\nbootstrap-expect: 1\nlisten: %s\n' ` + s.address(s.mirror) + ` >/etc/dfs/dfsnode.yaml`)
	s.ops.CopyTo(s.mirror, "/var/dfs-ca/x", "/etc/dfs/tls")
	s.ops.CopyTo(s.mirror, "/var/dfs-ca/mirror", "/etc/dfs/tls-mirror")
	s.mirror.Run("chown -R dfs: /etc/dfs/tls /etc/dfs/tls-mirror")
	s.enable(s.mirror, "dfsnode")
	s.mirror.Await("dfs status --ready --tls-dir /etc/dfs/tls --addr " + s.address(s.mirror))
	s.enable(s.mirror, "dfs-mirror", `OPTIONS="--every 2s dfs://`+s.nodes()+`"`, "DFS_ADDR="+s.address(s.mirror),
		"DFS_TLS_DIR=/etc/dfs/tls-mirror")
}

// enable writes the options of a service, and starts it.
func (s *site) enable(m *harness.Machine, service string, options ...string) {
	s.t.Helper()
	m.Run(fmt.Sprintf("echo '%s' >/etc/default/%s", strings.Join(options, "\n"), service))
	s.services[m] = append(s.services[m], service)
	s.restart(m, service)
}

// restart does what systemctl does with a unit of the package.
func (s *site) restart(m *harness.Machine, service string) {
	s.t.Helper()
	program, args, _ := strings.Cut(serviceCommands[service], " ")
	m.Run(fmt.Sprintf(`start-stop-daemon --stop --oknodo --retry TERM/60 --pidfile /run/%[1]s.pid
		set -a; . /etc/default/%[1]s; STATE_DIRECTORY=/var/lib/dfs TMPDIR=/var/tmp
		start-stop-daemon --start --background --make-pidfile --pidfile /run/%[1]s.pid --output /var/log/%[1]s.log \
			--chuid dfs --umask 077 --startas /usr/local/bin/%s -- %s`, service, program, args))
}

// install does what the installation of today's package does.
func (s *site) install(m *harness.Machine) {
	s.t.Helper()
	m.Install(filepath.Dir(harness.Program(s.t, "dfs")))
	m.Run("dfs mount upgrade --all")
	for _, service := range s.services[m] {
		s.restart(m, service)
	}
}

// accountCalls has functions for a script on the client. Each begins with the name of an account.
const accountCalls = `
s3() { account=$1 key=$2; shift 2
	curl -fsS --aws-sigv4 aws:amz:us-east-1:s3 -H x-amz-content-sha256:UNSIGNED-PAYLOAD \
		-u "$account:$(cat /var/secrets/$account)" "$@" http://127.0.0.1:7471/bucket/$key; }
rest() { curl -fsS --cacert /etc/dfs/tls/ca.crt -u "$1:$(cat /var/secrets/$1)" https://$NODE:7480/v1/fs/$2; }
`

// work writes new files through the mount and the S3 server, and reads those of all rounds in each way.
func (s *site) work() {
	s.t.Helper()
	s.rounds++
	start := fmt.Sprintf("NODE=%s round=%d; cd /mnt/dfs/data %s", s.address(s.a), s.rounds, accountCalls)
	s.client.Await(start + "s3 app ''; rest app 'bucket?list'") // the servers may have just started
	s.client.Run(start + `seq $round 200000 >$round; sync $round
		for account in app alice; do s3 $account $round -T $round; done
		for i in $(seq $round); do
			seq $i 200000 | cmp - $i; rest all data/$i | cmp - $i
			for account in app alice; do
				cmp $i $account/bucket/$i; s3 $account $i | cmp - $i; rest $account bucket/$i | cmp - $i
			done
		done
		test "$(stat -c %U app/bucket/$round alice/bucket/$round | xargs)" = 'root alice'
		s3 alice of-root 2>&1 | grep 403; rest alice bucket/of-root 2>&1 | grep 403`)
	s.ops.Run(fmt.Sprintf("dfs cat dfs:/data/%d >/var/got; seq %[1]d 200000 | cmp - /var/got", s.rounds))
}

// checkMirror waits until the service has copied the last round of work.
func (s *site) checkMirror() {
	s.t.Helper()
	s.mirror.Await(fmt.Sprintf(`set -a; . /etc/default/dfs-mirror
		dfs cat dfs:/data/alice/bucket/%d >/var/got; seq %[1]d 200000 | cmp - /var/got
		dfs backup verify --mirror dfs://%s`, s.rounds, s.nodes()))
}
