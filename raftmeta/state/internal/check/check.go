// Package check verifies the invariants of a whole state, for tests and for dfs fsck. It counts
// everything again, and shares no code with the rules that keep the counts.
package check

import (
	"bytes"
	"errors"
	"fmt"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

const (
	// FaultsMax bounds how many faults one Check reports.
	FaultsMax = 20
	// Part is how many inodes, and then how many blobs, Check holds in memory at once. That
	// takes about 200 MiB.
	Part = 1 << 18
)

// Run examines the inodes in parts of the given size, by number, and then the blobs in the same
// way. So its memory does not grow with the state. It reads each record a few times, however many
// parts there are; see fingerprints.
func Run(r record.Reader, part int, progress func(share float64)) error {
	a := &audit{r: r, part: part, progress: progress, accounts: map[string]*record.Account{}, used: map[string]fs.Usage{},
		nodes: map[fs.NodeID]record.Node{}, sessions: map[fs.SessionID]*record.SessionRecord{}}
	for _, step := range []func() error{a.checkSmallTables, a.checkInodes, a.checkBlobs, a.checkYoung, a.checkStripes,
		a.checkUncoded, a.checkHistory, a.checkTrash, a.checkUnknownKeys, a.checkCounters, a.checkAccounts} {
		if err := step(); err != nil {
			return err
		}
	}
	return errors.Join(a.faults...)
}

// audit collects what Check has read and counted, apart from the inodes and blobs of one part.
type audit struct {
	r        record.Reader
	part     int
	progress func(float64)
	done     uint64 // inodes and blobs that are examined

	faults      []error
	initialized bool
	config      record.Config
	n           record.Counters
	found       record.Stats // the recount of n.stats

	nodes    map[fs.NodeID]record.Node
	storing  uint64 // number of nodes that count for MinReplicas
	sessions map[fs.SessionID]*record.SessionRecord
	indexing *record.Indexing // nil: the replica index is not being built
	tokens   int
	logins   int
	revoked  int

	accounting *record.Accounting // nil: quotas are not in use
	accounts   map[string]*record.Account
	used       map[string]fs.Usage // the recount of what the accounts say
	walks      int                 // directories that the quota scan still has to visit

	policies     record.Policies
	ino          fs.Ino // the file whose extents are being read
	filePolicy   fs.Policy
	young        uint64 // blobs that need a record.YoungKey
	uncoded      uint64 // blobs that need a record.UncodedKey
	uncodedIndex record.UncodedIndex

	orphansIn         map[fs.Ino]uint64 // by the directory of their last name
	waste, foundWaste record.CodedWaste // as stored, and its recount

	historyBytes uint64 // the recount of n.HistoryBytes
}

func (a *audit) fault(format string, args ...any) {
	if len(a.faults) < FaultsMax {
		a.faults = append(a.faults, record.Corrupt(format, args...))
	}
}

// advance reports that n more inodes or blobs are examined.
func (a *audit) advance(n int) {
	a.done += uint64(n)
	a.progress(min(1, float64(a.done)/float64(max(1, a.n.Stats.Inodes+a.n.Stats.Blobs))))
}

// scanAll calls fn for every record of one kind.
func (a *audit) scanAll(kind byte, fn func(key, value []byte) error) error {
	return a.scan([]byte{kind}, record.PrefixEnd([]byte{kind}), fn)
}

func (a *audit) scan(from, to []byte, fn func(key, value []byte) error) error {
	return record.Scan(a.r, from, to, func(key, value []byte) (bool, error) {
		if err := fn(key, value); err != nil {
			return false, fmt.Errorf("key %x: %w", key, err)
		}
		return true, nil
	})
}

// decoded returns a function for scan that decodes each value before it calls fn.
func decoded[T any, P record.Pointer[T]](fn func(key []byte, r P) error) func(key, value []byte) error {
	return func(key, value []byte) error {
		r := P(new(T))
		if err := record.Decode(value, r); err != nil {
			return err
		}
		return fn(key, r)
	}
}

// checkSmallTables reads everything but the files and their data.
func (a *audit) checkSmallTables() error {
	for _, table := range []struct {
		kind byte
		read func(key, value []byte) error
	}{
		{record.KeyGlobal, a.global}, {record.KeyNode, decoded(a.node)}, {record.KeySession, decoded(a.session)},
		{record.KeyResult, decoded(a.storedResult)}, {record.KeyToken, decoded(a.token)}, {record.KeyLogin, decoded(a.login)},
		{record.KeyRevoked, a.revokedCertificate}, {record.KeyUser, a.account}, {record.KeyTree, a.account},
		{record.KeyWalk, a.walk},
		{record.KeyCommitted, func(_, value []byte) error { return record.Decode(value, &record.Empty{}) }},
	} {
		if err := a.scanAll(table.kind, table.read); err != nil {
			return err
		}
	}
	return nil
}

// knownKinds are the kinds of all keys, in order.
const knownKinds = "!RUYabcdefghijklmnopqrstuvwxyz"

func (a *audit) checkUnknownKeys() error {
	from := []byte(record.KeysFrom)
	for _, kind := range []byte(knownKinds + record.KeysTo) {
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
	case record.KeyConfig:
		a.initialized = true
		return record.Decode(value, &a.config)
	case record.KeyCounters:
		return record.Decode(value, &a.n)
	case record.KeyCodedWaste:
		return record.Decode(value, &a.waste)
	case record.KeyAccounting:
		a.accounting = &record.Accounting{}
		return record.Decode(value, a.accounting)
	case record.KeyPolicies:
		return record.Decode(value, &a.policies)
	case record.KeyUncodedIndex:
		return record.Decode(value, &a.uncodedIndex)
	case record.KeyAges:
		return record.Decode(value, &record.Ages{})
	case record.KeyClasses:
		return record.Decode(value, &record.Classes{})
	case record.KeySuspensions:
		return record.Decode(value, new(record.Suspension))
	case record.KeyExpiries:
		return record.Decode(value, &record.Expiries{})
	case record.KeyLastRemoval:
		return record.Decode(value, &record.LastRemoval{})
	case record.KeyIndexing:
		a.indexing = &record.Indexing{}
		return record.Decode(value, a.indexing)
	case record.KeyBackupMarks:
		return record.Decode(value, &record.BackupMarks{})
	case record.KeyMirror:
		return record.Decode(value, &record.Mirror{})
	case record.KeyRateLimits:
		return record.Decode(value, &record.RateLimits{})
	case record.KeyBackups:
		return record.Decode(value, &record.Backups{})
	case record.KeyStanding:
		return record.Decode(value, &record.Standing{})
	case record.KeyRepair:
		return record.Decode(value, &record.Repair{})
	case record.KeySchedule:
		return record.Decode(value, &record.Schedule{})
	}
	if bytes.HasPrefix(key, []byte(record.KeySkipped)) && bytes.Compare(key, record.SkippedKey(a.n.LastSnapshot)) > 0 {
		return record.Decode(value, &record.Empty{})
	}
	if bytes.HasPrefix(key, []byte(record.KeyUnscanned)) && !a.policies.Settled() {
		return record.Decode(value, &record.Empty{})
	}
	if bytes.HasPrefix(key, []byte(record.KeyRezoned)) || bytes.HasPrefix(key, []byte(record.KeyRecompressed)) {
		return record.Decode(value, &record.BlobChanges{})
	}
	if bytes.HasPrefix(key, []byte(record.KeyDocument)) {
		return record.Decode(value, &record.Document{})
	}
	if bytes.HasPrefix(key, []byte(record.KeyCertificate)) {
		return record.Decode(value, &record.KnownCertificate{})
	}
	if bytes.HasPrefix(key, []byte(record.KeyGateway)) {
		return record.Decode(value, &record.Empty{})
	}
	if bytes.HasPrefix(key, []byte(record.KeyEvent)) {
		return record.Decode(value, &record.Event{})
	}
	if bytes.HasPrefix(key, []byte(record.KeyTail)) {
		return a.tailKey(key)
	}
	a.fault("key %q is unknown", key)
	return nil
}

func (a *audit) node(key []byte, n *record.Node) error {
	a.nodes[fs.NodeID(key[1:])] = *n
	if n.Storing {
		a.storing++
	}
	if n.Storing && n.Removed {
		a.fault("node %s was removed, but counts as storing", key[1:])
	}
	return nil
}

func (a *audit) session(key []byte, s *record.SessionRecord) error {
	id, err := record.KeyNumber(key, 1)
	if s.ID != fs.SessionID(id) || s.ID >= a.n.NextSession || s.Done < 1 {
		a.fault("session %d: id %d, done %d, next session %d", id, s.ID, s.Done, a.n.NextSession)
	}
	a.sessions[s.ID] = s
	return err
}

func (a *audit) storedResult(key []byte, _ *record.StoredResult) error {
	id, err := record.KeyNumber(key, 1)
	if err != nil {
		return err
	}
	seq, err := record.KeyNumber(key, 9)
	s := a.sessions[fs.SessionID(id)]
	if s == nil || seq < s.Done {
		a.fault("the result of transaction %d.%d should have been deleted", id, seq)
	}
	return err
}

func (a *audit) checkCounters() error {
	if !a.initialized {
		if a.found.Inodes+a.found.Blobs > 0 || len(a.sessions)+len(a.nodes) > 0 {
			a.fault("records exist, but the configuration is missing")
		}
		return nil
	}
	root, err := record.ReadInode(a.r, fs.RootIno)
	if err != nil {
		return err
	}
	if root == nil {
		a.fault("the root directory is missing")
	}
	if a.n.Storing != a.storing {
		a.fault("the counters say %d storing nodes, the records %d", a.n.Storing, a.storing)
	}
	if a.n.HistoryBytes != a.historyBytes {
		a.fault("the counters say that %d bytes belong only to snapshots, the records %d", a.n.HistoryBytes, a.historyBytes)
	}
	if a.waste.Unused > a.foundWaste.Unused || a.waste.Dead > a.foundWaste.Dead {
		a.fault("stripes are said to waste %+v, but the records have only %+v", a.waste, a.foundWaste)
	}
	if a.n.Stats != a.found {
		a.fault("the counters say %+v, the records %+v", a.n.Stats, a.found)
	}
	return nil
}

func (a *audit) token(key []byte, t *record.Token) error {
	if a.tokens++; a.tokens == fs.TokensMax+1 {
		a.fault("there are more than %d join tokens", fs.TokensMax)
	}
	if n := t.Uses + len(t.Keys); t.Uses < 0 || n < 1 || n > fs.TokenUsesMax {
		a.fault("join token %s has %d uses left after %d", key[1:], t.Uses, len(t.Keys))
	}
	if repeats(t.Keys) {
		a.fault("a key has used join token %s twice", key[1:])
	}
	return nil
}

func (a *audit) login(key []byte, l *record.Login) error {
	if a.logins++; a.logins == fs.AccountsMax+1 {
		a.fault("there are more than %d accounts", fs.AccountsMax)
	}
	l.Name = string(key[1:])
	if l.Validate() != nil {
		a.fault("the account %q is invalid", l.Name)
	}
	return nil
}

func (a *audit) revokedCertificate(key, value []byte) error {
	if a.revoked++; a.revoked == fs.RevokedMax+1 {
		a.fault("there are more than %d revoked names", fs.RevokedMax)
	}
	if name := string(key[1:]); !fs.ValidName(name) {
		a.fault("the revoked name %q is invalid", name)
	}
	return record.Decode(value, &record.RevokedCertificate{})
}
