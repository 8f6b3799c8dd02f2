package drills

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"net"
	"os"
	"sync"
	"syscall"
	"time"

	"dfs/cluster/pki"
	"dfs/test/harness"
	"dfs/test/must"
)

// Each function here begins a fault, and returns the function that ends it.

type diskFault func(*machine, *harness.Disk) (end func())

func onData(f diskFault) func(*machine) func() {
	return func(m *machine) func() { return f(m, m.data) }
}

func onFast(f diskFault) func(*machine) func() {
	return func(m *machine) func() { return f(m, m.fast) }
}

func onMetadata(f diskFault) func(*machine) func() {
	return func(m *machine) func() { return f(m, m.metadata) }
}

func pull(m *machine, d *harness.Disk) func() {
	m.mayEnd = d == m.metadata
	d.Pull()
	return func() {
		if left := must.Get(os.ReadDir(d.Dir)); len(left) > 0 {
			m.t.Errorf("the node has put %v into the empty mount point", left)
		}
		d.PutBack()
	}
}

func freeze(m *machine, d *harness.Disk) func() {
	m.mayEnd = d == m.metadata // a node stops after its log has hung for 20 s
	return d.Freeze(0)
}

func stutter(_ *machine, d *harness.Disk) func() { return d.Freeze(3500 * time.Millisecond) }

func fill(m *machine, d *harness.Disk) func() {
	file := d.Take(d.Free())
	return func() { must.Succeed(m.t, os.Remove(file)) }
}

// rot changes a byte in the copy of a file that has just been synced. Only the node can end that.
func rot(m *machine, d *harness.Disk) func() {
	m.hasRotted = true
	m.await("a new copy on "+m.name+" has a wrong byte", passingMax, func() error {
		if !harness.Rot(m.t, d.Dir, m.files.newest()[80_000:][:24]) {
			return errors.New("the disk does not have the newest file")
		}
		return nil
	})
	return func() {}
}

func (m *machine) switchLinkOff() func() {
	set := func(state string) { must.Succeed(m.t, m.net.Shell(m.name, "ip link set eth0 "+state).Failure()) }
	set("down")
	return func() { set("up") }
}

func (m *machine) dropPackets() func() {
	m.net.CutHost(m.name)
	return func() { m.net.HealHost(m.name) }
}

func (m *machine) throttleLink() func() {
	m.net.Throttle(m.name, "64kbit")
	return func() { m.net.Unthrottle(m.name) }
}

// congestLink keeps the queue of a link of 2 Mbit/s full with another program's packets.
func (m *machine) congestLink() func() {
	m.net.Throttle(m.name, "2mbit")
	from, to := m.net.ListenUDP(client, ":0"), &net.UDPAddr{IP: net.ParseIP(m.net.Address(m.name)), Port: 9}
	var sender sync.WaitGroup
	sender.Go(func() {
		packet := make([]byte, 1200)
		for due := time.Now(); ; due = due.Add(5 * time.Millisecond) {
			time.Sleep(time.Until(due))
			if _, err := from.WriteTo(packet, to); err != nil {
				return
			}
		}
	})
	return func() {
		must.Succeed(m.t, from.Close())
		sender.Wait()
		m.net.Unthrottle(m.name)
	}
}

func onNames(mode nameMode) func(*machine) func() {
	return func(m *machine) func() {
		m.nameServer.set(mode)
		return func() { m.nameServer.set(answering) }
	}
}

func (m *machine) hideCertificate() func() {
	m.mayEnd = !m.process.Alive()
	return m.hide(m.tlsFile(m.name + ".crt"))
}

// blockRenewal leaves the node five days of its 90, and no node a key to renew it.
func (m *machine) blockRenewal() func() {
	issuer := must.Get(tls.LoadX509KeyPair(m.tlsFile(pki.IssuerCertFile), m.tlsFile(pki.IssuerKeyFile)))
	var keys []string
	for _, other := range m.machines {
		keys = append(keys, other.tlsFile(pki.IssuerKeyFile))
	}
	end, file := m.hide(keys...), m.tlsFile(m.name+".crt")
	block, chain := pem.Decode(must.Get(os.ReadFile(file)))
	c := must.Get(x509.ParseCertificate(block.Bytes))
	c.NotBefore, c.NotAfter, c.ExtraExtensions = time.Now().AddDate(0, 0, -85), time.Now().AddDate(0, 0, 5), c.Extensions
	block.Bytes = must.Get(x509.CreateCertificate(rand.Reader, c, issuer.Leaf, c.PublicKey, issuer.PrivateKey))
	must.Succeed(m.t, os.WriteFile(file, append(pem.EncodeToMemory(block), chain...), 0o644))
	return end
}

// takeAllMemory kills the node, as version 2 of cgroups would. The kernel then kills it at each start.
func (m *machine) takeAllMemory() func() {
	m.mayEnd = true
	m.process.Kill()
	return m.limitMemory(8)
}

func (m *machine) shrinkMemory() func() { return m.limitMemory(480) }

func (m *machine) limitMemory(mib int) func() {
	must.Eventually(m.t, namingMax, func() error { return m.memory.Limit(mib) })
	return func() { must.Succeed(m.t, m.memory.Limit(memoryMiB)) }
}

// swapOut stops all processes of the node, as a swap device that hangs would.
func (m *machine) swapOut() func() {
	group := -m.process.PID()
	must.Succeed(m.t, syscall.Kill(group, syscall.SIGSTOP))
	return func() { must.Succeed(m.t, syscall.Kill(group, syscall.SIGCONT)) }
}
