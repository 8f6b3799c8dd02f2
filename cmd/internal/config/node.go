package config

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"dfs/blob/stripe"
	"dfs/cluster/pki"
	"dfs/fs"
	"dfs/fs/keyring"
)

type Node struct {
	File string // --config

	Name        string
	Dir         string
	Stores      []string // further disks
	DiskClasses []string // CLASS or PATH=CLASS
	Listen      string
	Gossip      string
	HTTP        string
	Metrics     string
	AuditLog    string
	Advertise   string
	PIDFile     string

	Join            string
	JoinToken       string // or @FILE
	Enrol           string
	BootstrapExpect int
	Zone            string
	Voters          int
	Metadata        fs.MetadataWish
	Witness         bool
	SoleVoter       bool
	NoReadLease     bool
	MaxFeatureLevel uint64 // 0: no limit
	Replicas        int
	MinReplicas     int // 0: a majority of Replicas
	SessionTimeout  time.Duration
	GarbageGrace    time.Duration
	ReplaceAfter    time.Duration
	SweepInterval   time.Duration
	CompactEvery    time.Duration // 0: never
	CompactRate     Bytes         // a second, for each lane; 0: compact.Config's default
	Code            stripe.Code   // zero: file data stays replicated
	CodeAfter       time.Duration // 0: replica.KeeperConfig's default
	ScrubInterval   time.Duration // 0: replica.KeeperConfig's default

	Memory    Bytes // 0: no limit
	Reserve   Bytes // 0: the store's own default
	MaxBytes  Bytes // 0: the whole disk
	Compress  bool
	Placement string
	Insecure  bool
	TLS       TLS
	GossipKey string // file

	Encryption keyring.Source // of the data on disk

	REST  REST
	Trace Trace
	Log   Log

	given []string // names of the options that the user has set
}

func (n *Node) Register(flags *pflag.FlagSet) {
	flags.StringVar(&n.File, "config", "", "YAML file of options, one \"option: value\" a line")
	flags.StringVar(&n.Name, "name", "", "this node's name, which never changes (default: "+
		"the host name and a random part, chosen when the data directory is created)")
	flags.StringVar(&n.Dir, "dir", DefaultDir(), "data directory, for metadata and file data")
	flags.StringSliceVar(&n.Stores, "store", []string{}, "directory on a disk for file data; give one for each disk, "+
		"and the node survives the loss of each (see SEVERAL DISKS in dfsnode --help; default: in --dir)")
	flags.StringSliceVar(&n.DiskClasses, "disk-class", []string{}, "class of all disks, or PATH=CLASS for one of --store or "+
		"--dir; see \"dfs policy set --class\" (default: ssd or hdd, as the kernel says)")
	flags.StringVar(&n.Listen, "listen", "",
		"address for RPC and Raft (default: port 7400 on the interface that leads to --join, or on 127.0.0.1)")
	flags.StringVar(&n.Gossip, "gossip", "", "address for gossip, TCP and UDP (default: port 7401 on the host of --listen)")
	flags.StringVar(&n.HTTP, "http", "", "address for files over HTTP (/v1/fs/), /livez, /readyz and /v1/status, "+
		"or \"off\" (default: port 7480 on the host of --listen)")
	flags.StringVar(&n.AuditLog, "audit-log", "off",
		"log who changes names and rights, and what operators do: a `file`, \"journal\", or \"off\"")
	flags.StringVar(&n.Metrics, "metrics", "",
		"address for Prometheus /metrics, /livez and /readyz, or \"off\" (default 127.0.0.1:7490)")
	flags.StringVar(&n.Advertise, "advertise", "",
		"host name or address at which other machines reach this node (default: the host of --listen)")
	flags.StringVar(&n.PIDFile, "pid-file", "", "file for the process id; removed at exit")
	flags.StringVar(&n.Join, "join", "", "gossip addresses of nodes to join, comma-separated; default port 7401")
	flags.StringVar(&n.JoinToken, "join-token", "", "token from \"dfs join-token\", or @FILE with the token in it: "+
		"gets this machine's certificate and stores it in --tls-dir; ignored if there already is one")
	flags.StringVar(&n.Enrol, "enrol", "", "RPC addresses of the nodes that check --join-token, comma-separated; "+
		"default port 7400 (default: the hosts of --join)")
	flags.IntVar(&n.BootstrapExpect, "bootstrap-expect", 0,
		"form a new cluster when this many new nodes see each other (default 1 without --join and --config)")
	flags.StringVar(&n.Zone, "zone", "", "failure domain of this machine, such as a rack; replicas are spread over zones")
	flags.IntVar(&n.Voters, "voters", 5, "most nodes that vote in Raft: 1, 3 or 5; with more than three nodes the "+
		"number of voters is odd; of the other nodes, two hold the metadata, too (see --metadata)")
	n.Metadata = fs.MetadataAuto
	flags.Var((*wish)(&n.Metadata), "metadata", "whether this node holds the metadata, which only the voters and two "+
		"more nodes need: auto, yes (rather this node than others) or no (only if there are not three others)")
	flags.BoolVar(&n.Witness, "witness", false, "for a small machine beside two servers: this node votes, and stores "+
		"file data only while a server is away (see TWO SERVERS AND A WITNESS in dfsnode --help)")
	flags.BoolVar(&n.SoleVoter, "sole-voter", false,
		"after a majority was lost for good: make this node the only voter, then exit (see LOST MAJORITY in dfsnode --help)")
	flags.BoolVar(&n.NoReadLease, "no-read-lease", false, "when this node leads, it asks a majority before it answers "+
		"any read, which takes one more round trip; no guarantee depends on this")
	flags.Uint64Var(&n.MaxFeatureLevel, "max-feature-level", 0,
		"do not let the cluster rise above this feature level, so that the nodes can go back to the older version; "+
			"set it to the level in \"dfs status\" before an upgrade, and remove it afterwards (0: no limit)")
	flags.IntVar(&n.Replicas, "replicas", 3, "copies of all file data, 1 to 9; only used when the cluster is formed")
	flags.IntVar(&n.MinReplicas, "min-replicas", 0, "copies that must be on disk before fsync returns, "+
		"at most one for each node; only used when the cluster is formed (default: a majority of --replicas)")
	flags.DurationVar(&n.SessionTimeout, "session-timeout", 10*time.Second,
		"how long others wait for a mount that is silent, and nine times as long for its file locks; "+
			"only used when the cluster is formed")
	flags.DurationVar(&n.ReplaceAfter, "replace-after", 10*time.Minute,
		"copy the data of a node to others when it has not worked for this time")
	flags.DurationVar(&n.GarbageGrace, "garbage-grace", 30*time.Second,
		"keep the data of removed files for this time, for reads that are still running; a tenth of it on full disks")
	flags.DurationVar(&n.SweepInterval, "sweep-interval", 30*time.Second,
		"how often this node looks for staged data whose transaction has ended")
	flags.DurationVar(&n.CompactEvery, "compact-every", 10*time.Minute, "how often the leader looks for disk space "+
		"that overwritten parts of files still take, and for files in many small pieces, "+
		"and copies what is left of them to new places; small files leave the metadata every sixth time; 0s: never")
	flags.Var(&n.CompactRate, "compact-rate", "most bytes that compaction reads in a second, for each node, "+
		"or for each 8 TiB of file data if that is more; the leader's value applies (default: 16MiB)")
	flags.Var((*code)(&n.Code), "code", "erasure-code large old file data with so many data and parity blobs, "+
		"such as 4+2, each on another node: that takes 1.5 times the space of the data instead of 3 times "+
		"(--replicas); all nodes need the same value")
	flags.DurationVar(&n.CodeAfter, "code-after", time.Hour, "how long file data must exist before it is erasure-coded")
	flags.DurationVar(&n.ScrubInterval, "scrub-interval", 7*24*time.Hour,
		"how often this node reads all its file data and replaces damaged copies")
	flags.Var(&n.Memory, "memory", "memory that the node tries not to exceed, with the processes of its disks: at least "+
		"512MiB, or 0 for no limit; the kernel's cache of its files comes on top (default: two thirds of the limit of its "+
		"container or unit, if there is one; plan 2GiB for 30 million files)")
	flags.Var(&n.Reserve, "reserve",
		"disk space that file data never uses (default: 5% of the disk, and at least 1GiB if the disk is large enough)")
	flags.Var(&n.MaxBytes, "max-bytes", "most disk space that file data may use (default: the whole disk)")
	flags.BoolVar(&n.Compress, "compress", false, "compress new file data on this node's disk; text then takes about "+
		"a third of the space, but writing and reading it takes more processor time; an older dfsnode cannot read the "+
		"data directory any more")
	flags.StringVar(&n.Placement, "placement", "weighted",
		"how to choose the nodes for copies that replace lost ones: random, round-robin, weighted or p2c")
	flags.BoolVar(&n.Insecure, "insecure", false,
		"allow unencrypted, unauthenticated traffic beyond loopback, and by all users of this machine")
	n.TLS.register(flags)
	flags.StringVar(&n.GossipKey, "gossip-key", "",
		"file with the gossip key that all nodes share, made by \"dfs ca init\" (default: gossip.key in --tls-dir)")
	flags.StringVar(&n.Encryption.File, "encryption-key", "",
		"file with the key that encrypts all data on this node's disk (see ENCRYPTION in dfsnode --help)")
	flags.StringVar(&n.Encryption.Command, "encryption-key-command", "", "shell command that prints this key")
	AcceptOnOff(flags, "http", "metrics", "code", "audit-log")
	n.REST.register(flags)
	n.Trace.register(flags)
	n.Log.register(flags)
}

// code is the value of --code.
type code stripe.Code

func (c *code) String() string { return stripe.Code(*c).String() }

func (c *code) Set(s string) (err error) {
	*(*stripe.Code)(c), err = stripe.Parse(s)
	return err
}

func (*code) Type() string { return "code" }

// wish is an fs.MetadataWish as a flag.
type wish fs.MetadataWish

var wishes = map[wish]string{wish(fs.MetadataAuto): "auto", wish(fs.MetadataYes): "yes", wish(fs.MetadataNo): "no"}

func (w *wish) String() string { return wishes[*w] }

func (w *wish) Set(s string) error {
	switch on, err := ParseBool(s); {
	case strings.EqualFold(s, "auto"):
		*w = wish(fs.MetadataAuto)
	case err != nil:
		return fmt.Errorf("%q is not auto, yes or no", s)
	case on:
		*w = wish(fs.MetadataYes)
	default:
		*w = wish(fs.MetadataNo)
	}
	return nil
}

func (*wish) Type() string { return "auto|yes|no" }

// DefaultDir returns the default data directory: StateDirectory= under systemd, otherwise
// /var/lib/dfs for root and a directory below the home directory for other users.
func DefaultDir() string {
	if d, _, _ := strings.Cut(os.Getenv("STATE_DIRECTORY"), ":"); d != "" { // StateDirectory= in the unit
		return d
	}
	if os.Geteuid() == 0 {
		return "/var/lib/dfs"
	}
	if d := os.Getenv("XDG_DATA_HOME"); d != "" {
		return filepath.Join(d, "dfs")
	}
	if home, err := os.UserHomeDir(); err == nil {
		return filepath.Join(home, ".local", "share", "dfs")
	}
	return "dfs-data"
}

// Validate checks the values, without any access to the machine or the network. It also sets
// defaults that depend on other options.
func (n *Node) Validate() error {
	if err := n.validateToken(); err != nil {
		return err
	}
	if n.BootstrapExpect == 0 && n.Join == "" {
		if n.File != "" { // the file of a fresh package installation must not form a cluster by accident
			return usagef("%s does not say which cluster the node belongs to: set join, and bootstrap-expect to form "+
				"a new cluster; or set bootstrap-expect: 1 for a cluster of one node", n.File)
		}
		n.BootstrapExpect = 1
	}
	for i, d := range n.Stores {
		if !slices.Contains(strings.Split(d, "/"), "..") { // after a symlink, Clean would name another directory
			n.Stores[i] = filepath.Clean(d)
		}
	}
	switch {
	case n.Encryption.File != "" && n.Encryption.Command != "":
		return usagef("give --encryption-key or --encryption-key-command, not both")
	case n.AuditTarget() != "" && n.AuditLog != "journal" && !strings.Contains(n.AuditLog, "/"):
		return usagef("--audit-log %s: want journal, off, or a path with a slash, such as ./audit.log", n.AuditLog)
	case n.Dir == "":
		return usagef("--dir must not be empty")
	case slices.ContainsFunc(n.Stores, func(d string) bool { return !filepath.IsAbs(d) || filepath.Clean(d) != d }):
		return usagef("--store %s: want absolute paths without \"..\"", strings.Join(n.Stores, ","))
	case len(slices.Compact(slices.Sorted(slices.Values(n.Stores)))) < len(n.Stores):
		return usagef("--store %s: a disk is given twice", strings.Join(n.Stores, ","))
	case n.BootstrapExpect < 0 || n.BootstrapExpect > 9:
		return usagef("--bootstrap-expect %d: want 1 to 9 (further nodes join later), or 0 to join only", n.BootstrapExpect)
	case n.BootstrapExpect > 1 && n.Join == "":
		return usagef("--bootstrap-expect %d needs --join with the addresses of the others", n.BootstrapExpect)
	case n.Voters != 1 && n.Voters != 3 && n.Voters != 5:
		return usagef("--voters %d: want 1, 3 or 5", n.Voters)
	case n.Witness && n.Metadata == fs.MetadataNo:
		return usagef("--witness excludes --metadata no: a witness needs the metadata to vote")
	case n.Witness && n.BootstrapExpect == 1:
		return usagef("--witness needs servers: name them with --join, and do not give --bootstrap-expect 1")
	case n.Replicas < 1 || n.Replicas > 9:
		return usagef("--replicas %d: want 1 to 9", n.Replicas)
	case n.MinReplicas < 0 || n.MinReplicas > n.Replicas:
		return usagef("--min-replicas %d: want 1 to --replicas (%d)", n.MinReplicas, n.Replicas)
	case n.SessionTimeout < time.Second || n.SessionTimeout > time.Hour:
		return usagef("--session-timeout %s: want 1s to 1h", n.SessionTimeout)
	case n.ReplaceAfter < time.Second:
		return usagef("--replace-after %s: want at least 1s", n.ReplaceAfter)
	case n.GarbageGrace < 0 || n.GarbageGrace > 24*time.Hour:
		return usagef("--garbage-grace %s: want 0s to 24h", n.GarbageGrace)
	case n.CompactEvery != 0 && n.CompactEvery < time.Second:
		return usagef("--compact-every %s: want at least 1s, or 0s for never", n.CompactEvery)
	case n.Memory != 0 && n.Memory < memoryMin:
		return usagef("--memory %s: want at least 512MiB", n.Memory.String())
	case n.CodeAfter < 0:
		return usagef("--code-after %s: must not be negative", n.CodeAfter)
	case n.SweepInterval < 100*time.Millisecond || n.SweepInterval > time.Hour:
		return usagef("--sweep-interval %s: want 100ms to 1h", n.SweepInterval)
	case n.ScrubInterval < 0:
		return usagef("--scrub-interval %s: must not be negative", n.ScrubInterval)
	}
	n.MinReplicas = cmp.Or(n.MinReplicas, n.Replicas/2+1)
	if n.Witness {
		n.Metadata = fs.MetadataAlways
	}
	return cmp.Or(checkZone(n.Zone), n.validateClasses(), n.validateTLS(), policy("--placement", n.Placement),
		n.Trace.validate(), n.Log.Validate())
}

// validateToken checks the options for join tokens, and chooses the directory for the certificate.
func (n *Node) validateToken() error {
	switch {
	case n.JoinToken == "" && n.Enrol == "":
		return nil
	case n.JoinToken == "":
		return usagef("--enrol needs --join-token")
	case n.Join == "":
		return usagef("--join-token needs the addresses of nodes to join")
	case n.BootstrapExpect > 0:
		return usagef("--join-token is for joining a cluster and --bootstrap-expect for forming one: use only one of them")
	case n.TLS.CA != "" || n.TLS.Cert != "" || n.TLS.Key != "":
		return usagef("--join-token stores the certificate in --tls-dir, and excludes --tls-ca, --tls-cert and --tls-key")
	}
	n.TLS.Dir = cmp.Or(n.TLS.Dir, filepath.Join(n.Dir, "tls"))
	return nil
}

// validateTLS checks the options for TLS, and finds the gossip key. With TLS the key is required,
// so that gossip is never sent in plaintext.
func (n *Node) validateTLS() error {
	if err := n.TLS.validate(n.Insecure); err != nil {
		return err
	}
	if n.GossipKey == "" && n.TLS.Dir != "" {
		n.GossipKey = filepath.Join(n.TLS.Dir, pki.GossipKeyFile)
	}
	if n.TLS.Wanted() && n.GossipKey == "" {
		return usagef("TLS without --tls-dir needs --gossip-key too")
	}
	return nil
}

func policy(flag, name string) error {
	switch name {
	case "random", "round-robin", "weighted", "p2c":
		return nil
	}
	return usagef("%s %q: want random, round-robin, weighted or p2c", flag, name)
}

// AuditTarget returns where the audit log goes, or "" if there is none.
func (n *Node) AuditTarget() string {
	if n.AuditLog == "off" {
		return ""
	}
	return n.AuditLog
}
