package testbed

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
)

// CanIsolate returns nil if this process can create network namespaces, and otherwise the reason.
var CanIsolate = sync.OnceValue(func() error {
	if os.Geteuid() != 0 {
		return errors.New("network namespaces need root")
	}
	if err := installed("iproute2 util-linux", "ip", "tc", "nsenter", "unshare"); err != nil {
		return err
	}
	if _, err := output("unshare", "--net", "true"); err != nil {
		return fmt.Errorf("network namespaces are not available: %w", err)
	}
	return nil
})

// Available returns nil if clusters of this shape can be started, and otherwise the reason.
func (s Shape) Available() error {
	if s.RoundTrip > 0 || s.LinkMbit > 0 {
		return CanIsolate()
	}
	return nil
}

// networkCount makes the names and addresses of networks unique within this process.
var networkCount atomic.Int32

// network gives each node an address, and each node and mount a network namespace. Depending on the
// shape, there is one namespace for all, one for the nodes and one for the mounts, or one for each.
// Without root there is none, and the nodes have loopback addresses.
type network struct {
	shape   Shape
	subnet  string   // the first three numbers of each address
	prefix  string   // of the names of the namespaces; empty: there are none
	created []string // namespaces
}

func newNetwork(shape Shape) *network {
	number := networkCount.Add(1)
	if CanIsolate() != nil {
		return &network{shape: shape, subnet: fmt.Sprintf("127.%d.%d", 1+os.Getpid()%250, number%250)}
	}
	return &network{shape: shape, subnet: "10.99.0", prefix: fmt.Sprintf("dfsbench%d-%d-", os.Getpid(), number)}
}

// address returns the IP address of a node.
func (n *network) address(node int) string { return fmt.Sprintf("%s.%d", n.subnet, 1+node) }

// addresses returns the IP addresses of all nodes.
func (n *network) addresses() []string {
	list := make([]string, n.shape.Nodes)
	for node := range list {
		list[node] = n.address(node)
	}
	return list
}

func (n *network) nodeNamespace(node int) string {
	if n.shape.LinkMbit > 0 {
		return fmt.Sprint(n.prefix, "n", node)
	}
	return n.prefix + "nodes"
}

func (n *network) mountNamespace(mount int) string {
	switch {
	case n.shape.LinkMbit > 0:
		return fmt.Sprint(n.prefix, "m", mount)
	case n.shape.RoundTrip > 0:
		return n.prefix + "mounts"
	}
	return n.nodeNamespace(0)
}

// onNode returns a command that runs argv on the machine of a node.
func (n *network) onNode(node int, argv ...string) []string {
	return n.within(n.nodeNamespace(node), argv)
}

// onMount returns a command that runs argv on the machine of a mount.
func (n *network) onMount(mount int, argv ...string) []string {
	return n.within(n.mountNamespace(mount), argv)
}

// within uses nsenter, because "ip netns exec" would hide a mount from the other processes.
func (n *network) within(namespace string, argv []string) []string {
	if n.prefix == "" {
		return argv
	}
	return append([]string{"nsenter", "--net=" + namespaceFile(namespace), "--"}, argv...)
}

func namespaceFile(name string) string { return "/run/netns/" + name }

func (n *network) create() error {
	switch {
	case n.prefix == "":
		return n.shape.Available()
	case n.shape.LinkMbit > 0:
		return n.createSwitched()
	case n.shape.RoundTrip > 0: // the proxy takes the place of the nodes among the mounts
		return errors.Join(n.createShared(n.nodeNamespace(0)), n.createShared(n.mountNamespace(0)))
	}
	return n.createShared(n.nodeNamespace(0))
}

// createShared creates a namespace whose loopback device has the addresses of all nodes.
func (n *network) createShared(namespace string) error {
	var commands []string
	for _, address := range n.addresses() {
		commands = append(commands, fmt.Sprintf("ip -n %s address add %s/24 dev lo", namespace, address))
	}
	return n.addNamespace(namespace, commands...)
}

// createSwitched connects all machines to a bridge.
func (n *network) createSwitched() error {
	bridge := n.prefix + "switch"
	err := n.addNamespace(bridge, "ip -n "+bridge+" link add br0 up type bridge")
	for node := 0; node < n.shape.Nodes && err == nil; node++ {
		err = n.addMachine(bridge, n.nodeNamespace(node), n.address(node))
	}
	for mount := 0; mount < n.shape.Mounts && err == nil; mount++ {
		err = n.addMachine(bridge, n.mountNamespace(mount), n.address(n.shape.Nodes+mount))
	}
	if err != nil {
		return err
	}
	return n.setRate(n.shape.LinkMbit)
}

// setRate limits all links. A token bucket limits only what a device sends, so each end of a link has one.
func (n *network) setRate(mbit int) error {
	bridge := n.created[0]
	for _, machine := range n.created[1:] {
		for namespace, device := range map[string]string{machine: "eth0", bridge: strings.TrimPrefix(machine, n.prefix)} {
			command := fmt.Sprintf("tc -n %s qdisc replace dev %s root tbf rate %dmbit burst 256k latency 50ms", namespace, device, mbit)
			if _, err := output(strings.Fields(command)...); err != nil {
				return err
			}
		}
	}
	return nil
}

// addMachine creates a namespace with a link to the bridge.
func (n *network) addMachine(bridge, namespace, address string) error {
	port := strings.TrimPrefix(namespace, n.prefix)
	return n.addNamespace(namespace,
		fmt.Sprintf("ip -n %s link add %s up master br0 type veth peer name eth0 netns %s", bridge, port, namespace),
		fmt.Sprintf("ip -n %s address add %s/24 dev eth0", namespace, address),
		fmt.Sprintf("ip -n %s link set eth0 up", namespace))
}

// addNamespace creates a namespace, and then runs the commands.
func (n *network) addNamespace(name string, commands ...string) error {
	if _, err := output("ip", "netns", "add", name); err != nil {
		return err
	}
	n.created = append(n.created, name)
	for _, command := range append([]string{"ip -n " + name + " link set lo up"}, commands...) {
		if _, err := output(strings.Fields(command)...); err != nil {
			return err
		}
	}
	return nil
}

func (n *network) remove() (err error) {
	for _, name := range n.created {
		_, failed := output("ip", "netns", "delete", name)
		err = errors.Join(err, failed)
	}
	return err
}
