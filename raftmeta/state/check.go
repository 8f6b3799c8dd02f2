package state

import (
	"errors"
	"fmt"

	"dfs/fs"
)

const (
	// faultsMax bounds how many faults one Check reports.
	faultsMax = 20
	// checkPart is how many inodes, and then how many blobs, Check holds in memory at once. That
	// takes about 200 MiB.
	checkPart = 1 << 18
)

// Check verifies the invariants of DESIGN.md on a whole state: it counts everything again and
// compares. The error joins all contradictions that it found. For tests and operators.
func Check(r Reader) error { return CheckWithProgress(r, func(float64) {}) }

// CheckWithProgress is Check, and calls progress from time to time with the share of the work that
// is done, 0 … 1.
func CheckWithProgress(r Reader, progress func(share float64)) error {
	return check(r, checkPart, progress)
}

// check examines the inodes in parts of the given size, by number, and then the blobs in the same
// way. So its memory does not grow with the state. For each part, it reads all names or all extents
// again, because any of them may refer to an inode or blob of the part.
func check(r Reader, part int, progress func(share float64)) error {
	a := &audit{r: r, part: part, progress: progress, accounts: map[string]*account{}, used: map[string]fs.Usage{},
		nodes: map[fs.NodeID]node{}, sessions: map[fs.SessionID]*SessionRecord{}}
	for _, step := range []func() error{a.checkSmallTables, a.checkInodes, a.checkBlobs, a.checkStripes, a.checkHistory, a.checkUnknownKeys, a.checkCounters, a.checkAccounts} {
		if err := step(); err != nil {
			return err
		}
	}
	return errors.Join(a.faults...)
}

// audit collects what Check has read and counted, apart from the inodes and blobs of one part.
type audit struct {
	r        Reader
	part     int
	progress func(float64)
	done     uint64 // inodes and blobs that are examined

	faults      []error
	initialized bool
	config      Config
	n           counters
	found       Stats // the recount of n.stats

	nodes    map[fs.NodeID]node
	storing  uint64 // number of nodes that count for MinReplicas
	sessions map[fs.SessionID]*SessionRecord
	tokens   int
	logins   int
	revoked  int

	accounting *accounting // nil: quotas are not in use
	accounts   map[string]*account
	used       map[string]fs.Usage // the recount of what the accounts say
	walks      int                 // directories that the quota scan still has to visit

	policies   policies
	ino        fs.Ino // the file whose extents are being read
	filePolicy fs.Policy

	historyBytes uint64 // the recount of n.historyBytes
}

func (a *audit) fault(format string, args ...any) {
	if len(a.faults) < faultsMax {
		a.faults = append(a.faults, corrupt(format, args...))
	}
}

// advance reports that n more inodes or blobs are examined.
func (a *audit) advance(n int) {
	a.done += uint64(n)
	a.progress(min(1, float64(a.done)/float64(max(1, a.n.stats.Inodes+a.n.stats.Blobs))))
}

// scanAll calls fn for every record of one kind.
func (a *audit) scanAll(kind byte, fn func(key, value []byte) error) error {
	return a.scan([]byte{kind}, prefixEnd([]byte{kind}), fn)
}

func (a *audit) scan(from, to []byte, fn func(key, value []byte) error) error {
	return scan(a.r, from, to, func(key, value []byte) (bool, error) {
		if err := fn(key, value); err != nil {
			return false, fmt.Errorf("key %x: %w", key, err)
		}
		return true, nil
	})
}

// checkSmallTables reads everything but the files and their data.
func (a *audit) checkSmallTables() error {
	for _, table := range []struct {
		kind byte
		read func(key, value []byte) error
	}{{keyGlobal, a.global}, {keyNode, a.node}, {keySession, a.session}, {keyResult, a.storedResult}, {keyToken, a.token}, {keyLogin, a.login}, {keyRevoked, a.revokedCertificate},
		{keyUser, a.account}, {keyTree, a.account}, {keyWalk, a.walk}} {
		if err := a.scanAll(table.kind, table.read); err != nil {
			return err
		}
	}
	return nil
}

// knownKinds are the kinds of all keys, in order.
const knownKinds = "!abcdefghiklmnopqrstuvwx"

// checkUnknownKeys reports keys of unknown kinds.
func (a *audit) checkUnknownKeys() error {
	from := []byte(keysFrom)
	for _, kind := range []byte(knownKinds + keysTo) {
		err := a.scan(from, []byte{kind}, func(key, _ []byte) error {
			a.fault("key %x has an unknown kind", key)
			return nil
		})
		if err != nil {
			return err
		}
		from = []byte{kind + 1}
	}
	return nil
}

func (a *audit) global(key, value []byte) error {
	switch string(key) {
	case keyConfig:
		a.initialized = true
		return decode(value, &a.config)
	case keyCounters:
		return decode(value, &a.n)
	case keyAccounting:
		a.accounting = &accounting{}
		return decode(value, a.accounting)
	case keyPolicies:
		return decode(value, &a.policies)
	case keyExpiries:
		return decode(value, &expiries{})
	case keyLastRemoval:
		return decode(value, &lastRemoval{})
	case keySchedule:
		return decode(value, &schedule{})
	}
	a.fault("key %q is unknown", key)
	return nil
}

func (a *audit) node(key, value []byte) error {
	var n node
	err := decode(value, &n)
	a.nodes[fs.NodeID(key[1:])] = n
	if n.storing {
		a.storing++
	}
	if n.storing && n.removed {
		a.fault("node %s was removed, but counts as storing", key[1:])
	}
	return err
}

func (a *audit) session(key, value []byte) error {
	var s SessionRecord
	if err := decode(value, &s); err != nil {
		return err
	}
	id, err := keyNumber(key, 1)
	if s.ID != fs.SessionID(id) || s.ID >= a.n.nextSession || s.Done < 1 {
		a.fault("session %d: id %d, done %d, next session %d", id, s.ID, s.Done, a.n.nextSession)
	}
	a.sessions[s.ID] = &s
	return err
}

func (a *audit) storedResult(key, value []byte) error {
	var r storedResult
	if err := decode(value, &r); err != nil {
		return err
	}
	id, err := keyNumber(key, 1)
	if err != nil {
		return err
	}
	seq, err := keyNumber(key, 9)
	s := a.sessions[fs.SessionID(id)]
	if s == nil || seq < s.Done {
		a.fault("the result of transaction %d.%d should have been deleted", id, seq)
	}
	return err
}

// checkCounters compares the counters with the records.
func (a *audit) checkCounters() error {
	if !a.initialized {
		if a.found.Inodes+a.found.Blobs > 0 || len(a.sessions)+len(a.nodes) > 0 {
			a.fault("records exist, but the configuration is missing")
		}
		return nil
	}
	root, err := readInode(a.r, fs.RootIno)
	if err != nil {
		return err
	}
	if root == nil {
		a.fault("the root directory is missing")
	}
	if a.n.storing != a.storing {
		a.fault("the counters say %d storing nodes, the records %d", a.n.storing, a.storing)
	}
	if a.n.historyBytes != a.historyBytes {
		a.fault("the counters say that %d bytes belong only to snapshots, the records %d", a.n.historyBytes, a.historyBytes)
	}
	if a.n.stats != a.found {
		a.fault("the counters say %+v, the records %+v", a.n.stats, a.found)
	}
	return nil
}
