package command

import (
	"errors"
	"fmt"
	"reflect"
	"slices"

	"dfs/fs"
	"dfs/fs/wire"
)

// Version is the batch format that this build writes. It is also the only one that it reads.
const Version = 1

// ErrUnknown means that a log entry has a version or kind that this build does not know. The node
// must stop and be upgraded.
var ErrUnknown = errors.New("the log entry has an unknown version or kind; upgrade this node")

// Batch is one log entry: a list of commands, each encoded by Encode.
type Batch [][]byte

// Encode encodes one command.
func Encode(cmd Command) []byte {
	c := wire.Encoder(make([]byte, 0, sizeOf(cmd)))
	k := kind(kindIn(commandTypes, cmd))
	wire.Uint(c, &k)
	wireCommand(c, cmd)
	return c.Bytes()
}

// sizeOf estimates the length of an encoded command, so that the data of a large transaction is
// copied only once.
func sizeOf(cmd Command) int {
	size := 64
	if tx, ok := cmd.(*Tx); ok {
		for _, op := range tx.Ops {
			size += 64
			if w, ok := op.(*fs.Write); ok {
				for i := range w.Extents {
					size += 32 + len(w.Extents[i].Data)
				}
			}
		}
	}
	return size
}

// Decode is the inverse of Encode. It returns ErrUnknown for an unknown kind and wire.ErrMalformed
// for malformed data.
func Decode(data []byte) (Command, error) {
	c := wire.Decoder(data)
	var k kind
	wire.Uint(c, &k)
	if c.Err() != nil {
		return nil, fmt.Errorf("decode command: %w", c.Err())
	}
	cmd := newCommand(k)
	if cmd == nil {
		return nil, fmt.Errorf("command kind %d: %w", k, ErrUnknown)
	}
	wireCommand(c, cmd)
	if err := c.End(); err != nil {
		return nil, fmt.Errorf("decode command of kind %d: %w", k, err)
	}
	return cmd, nil
}

// EncodeBatch encodes a log entry.
func EncodeBatch(b Batch) []byte {
	size := 8
	for _, e := range b {
		size += len(e) + 4
	}
	c := wire.Encoder(make([]byte, 0, size))
	v := uint64(Version)
	c.Uint64(&v)
	s := [][]byte(b)
	wire.Slice(c, &s, (*wire.Coder).Blob)
	return c.Bytes()
}

// DecodeBatch is the inverse of EncodeBatch. It does not decode the commands.
func DecodeBatch(data []byte) (Batch, error) {
	c := wire.Decoder(data)
	var v uint64
	c.Uint64(&v)
	if c.Err() == nil && v != Version {
		return nil, fmt.Errorf("log entry has version %d, this build supports %d: %w", v, Version, ErrUnknown)
	}
	var s [][]byte
	wire.Slice(c, &s, (*wire.Coder).Blob)
	if err := c.End(); err != nil {
		return nil, fmt.Errorf("decode log entry: %w", err)
	}
	return s, nil
}

// EncodeResult encodes the result of a transaction, for the state and for RPC.
func EncodeResult(r *fs.TxResult) []byte {
	c := wire.Encoder(make([]byte, 0, 16+160*len(r.Results))) // three inodes take about 50 bytes each
	wireResult(c, r)
	return c.Bytes()
}

// DecodeResult is the inverse of EncodeResult.
func DecodeResult(data []byte) (*fs.TxResult, error) {
	c := wire.Decoder(data)
	r := &fs.TxResult{}
	wireResult(c, r)
	if err := c.End(); err != nil {
		return nil, fmt.Errorf("decode transaction result: %w", err)
	}
	return r, nil
}

func newCommand(k kind) Command { return newOfKind[Command](commandTypes, int(k)) }

// newOfKind returns a pointer to a new value of a kind, and nil for an unknown kind.
func newOfKind[T any](types []reflect.Type, k int) (p T) {
	if k == 0 || k >= len(types) {
		return p
	}
	return reflect.New(types[k]).Interface().(T)
}

// kindIn is the inverse of newOfKind.
func kindIn(types []reflect.Type, p any) int {
	k := slices.Index(types, reflect.TypeOf(p).Elem())
	if k < 0 {
		panic(fmt.Sprintf("command: no kind for %T", p))
	}
	return k
}

func wireCommand(c *wire.Coder, cmd Command) {
	switch m := cmd.(type) {
	case *Tx:
		wireTx(c, &m.Tx)
		wireTxOptions(c, m)
	case *Init:
		c.String(&m.Cluster)
		wire.Int(c, &m.Time)
		wire.Int(c, &m.Replicas)
		wire.Int(c, &m.MinReplicas)
		wire.Int(c, &m.InlineMax)
		c.Int64(&m.SessionTimeout)
		wire.Slice(c, &m.Founders, wireNode)
	case *OpenSession:
		WireMount(c, &m.Mount)
		WireOwner(c, &m.Owner)
		WireSquash(c, &m.Owner.Scope.Squash)
	case *EndSession:
		wire.Uint(c, &m.Session)
		wire.Uint(c, &m.Epoch)
		c.Bool(&m.Expired)
	case *Suspend:
		wire.Uint(c, &m.Session)
		wire.Uint(c, &m.Epoch)
		wire.Uint(c, &m.Mark)
		wire.Uint(c, &m.Locked)
	case *MarkAbsence:
		wire.Uint(c, &m.Session)
		wire.Uint(c, &m.Epoch)
		wire.Uint(c, &m.Mark)
	case *AllocInos:
		wire.Uint(c, &m.Session)
		wire.Uint(c, &m.Epoch)
		wire.Int(c, &m.N)
	case *Abort:
		wireTxID(c, &m.Tx)
		wire.Uint(c, &m.Epoch)
	case *Reap:
		wire.Slice(c, &m.Inos, wire.Uint[fs.Ino])
		wire.Int(c, &m.Extents)
	case *TendTrash:
		m.wire(c)
	case *PruneTree:
		m.wire(c)
	case *DeleteBlobs:
		wire.Slice(c, &m.Blobs, WireBlobID)
	case *SetReplicas:
		wireSetReplicas(c, m)
		wireCheckedAfter(c, &m.CheckedAfter)
	case *MakeStripe:
		wire.Slice(c, &m.Data, wireSetReplicas)
		wire.Slice(c, &m.Sums, (*wire.Coder).Blob)
		wire.Slice(c, &m.Parity, WireBlobInfo)
		wireCheckedAfter(c, &m.CheckedAfter)
	case *DissolveStripe:
		WireBlobID(c, &m.Stripe)
		c.Bool(&m.End)
		wireCheckedAfter(c, &m.CheckedAfter)
	case *PutNode:
		wireNode(c, &m.Node)
		c.Bool(&m.Storing)
	case *RemoveNode:
		WireNodeID(c, &m.Node)
	case *VoidVotes:
		WireNodeID(c, &m.Node)
	case *PutToken:
		c.String(&m.Token.ID)
		c.String(&m.Token.Role)
		wire.Int(c, &m.Token.Expires)
		wire.Int(c, &m.Token.Uses)
		WireTokenHash(c, &m.Secret)
		wire.Int(c, &m.Now)
	case *RedeemToken:
		c.String(&m.ID)
		WireTokenHash(c, &m.Secret)
		c.String(&m.Role)
		WireTokenHash(c, &m.Key)
		wire.Int(c, &m.Now)
	case *RevokeToken:
		c.String(&m.ID)
	case *EnableQuotas, *SkipIDs:
	case *SetQuota:
		c.Bool(&m.Of.User)
		wire.Uint(c, &m.Of.UID)
		c.String(&m.Of.Path)
		c.Bool(&m.Change.SetBytes)
		c.Bool(&m.Change.SetInodes)
		c.Uint64(&m.Change.Limits.Bytes)
		c.Uint64(&m.Change.Limits.Inodes)
		c.Bool(&m.Remove)
		if m.Of.Group || c.Decoding() && c.Left() > 0 { // from feature level 11 on
			c.Bool(&m.Of.Group)
			if wire.Uint(c, &m.Of.GID); !m.Of.Group {
				c.Fail(wire.ErrMalformed)
			}
		}
	case *QuotaScan:
		wire.Int(c, &m.Inodes)
	case *RaiseLevel:
		c.Uint64(&m.Level)
	case *DrainNode:
		WireNodeID(c, &m.Node)
		c.Bool(&m.Drain)
	case *ForgetReplicas:
		wire.Int(c, &m.Blobs)
	case *IndexReplicas:
		wire.Int(c, &m.Blobs)
	case *SetMirror:
		WireMirror(c, &m.Mirror)
	case *SetRateLimit:
		WireRateLimit(c, &m.RateLimit)
	case *NoteBackup:
		WireBackup(c, &m.BackupStatus)
		c.Bool(&m.Remove)
	case *SetRepair:
		c.Uint64(&m.BytesPerSecond)
		wire.Int(c, &m.PausedUntil)
	case *CreateSnapshot:
		c.String(&m.Name)
		wire.Int(c, &m.Time)
	case *MakeSnapshot:
		c.String(&m.Name)
		wire.Int(c, &m.Time)
		c.String((*string)(&m.Origin))
		c.String(&m.By)
	case *ExpireSnapshot:
		WireExpiredSnapshot(c, &m.ExpiredSnapshot)
	case *RemoveSnapshot:
		c.String(&m.Name)
	case *FreeTail:
		wire.Int(c, &m.Extents)
	case *ForgetHistory:
		wire.Int(c, &m.Records)
	case *ScheduleSnapshots:
		WireSnapshotSchedule(c, &m.SnapshotSchedule)
	case *PutAccount:
		c.String(&m.Account.Name)
		WireAccount(c, &m.Account)
		wire.Int(c, &m.Now)
	case *ResetAccount:
		c.String(&m.Name)
		c.String((*string)(&m.Secret))
	case *RemoveAccount:
		c.String(&m.Name)
	case *RemoveAccountAt:
		c.String(&m.Name)
		wire.Int(c, &m.Now)
	case *RevokeCertificate:
		c.String(&m.Name)
		wire.Int(c, &m.Time)
	case *RestoreCertificate:
		c.String(&m.Name)
	case *SetPolicy:
		c.String(&m.Path)
		WirePolicy(c, &m.Policy)
		c.Bool(&m.Remove)
	case *SetBlobPolicies:
		c.Uint64(&m.Began)
		wire.Slice(c, &m.Blobs, func(c *wire.Coder, b *BlobPolicy) {
			WireBlobID(c, &b.Blob)
			WirePolicy(c, &b.Policy)
		})
		c.Bool(&m.Done)
		wireLastFlag(c, &m.Again)
	default:
		panic(fmt.Sprintf("command: no codec for %T", cmd))
	}
}

func wireSetReplicas(c *wire.Coder, m *SetReplicas) {
	WireBlobID(c, &m.Blob)
	wire.Slice(c, &m.Add, WireNodeID)
	wire.Slice(c, &m.Remove, WireNodeID)
}

// wireLastFlag handles a last field that older versions lack. It is left out if it is false.
func wireLastFlag(c *wire.Coder, flag *bool) {
	if *flag || c.Decoding() && c.Left() > 0 {
		c.Bool(flag)
		if !*flag {
			c.Fail(wire.ErrMalformed)
		}
	}
}

// wireCheckedAfter handles a last field that older versions lack. It is left out if it is 0.
func wireCheckedAfter(c *wire.Coder, index *uint64) {
	if *index != 0 || c.Decoding() && c.Left() > 0 {
		c.Uint64(index)
		if *index == 0 {
			c.Fail(wire.ErrMalformed)
		}
	}
}

func wireNode(c *wire.Coder, n *fs.NodeInfo) {
	WireNodeID(c, &n.ID)
	c.String(&n.Addr)
	c.String(&n.Zone)
}

func wireTx(c *wire.Coder, t *fs.Tx) {
	wireTxID(c, &t.ID)
	wire.Uint(c, &t.Epoch)
	c.Uint64(&t.Done)
	wire.Slice(c, &t.Ops, wireOp)
	wire.Slice(c, &t.Blobs, WireBlobInfo)
	wire.Int(c, &t.Replicas)
}

// wireTxOptions handles the fields that older versions lack. The encoding ends with the last one that is set.
func wireTxOptions(c *wire.Coder, m *Tx) {
	hasActors := func() bool { return len(m.Actors) > 0 || c.Decoding() && c.Left() > 0 }
	hasMore := func() bool { return m.StagedAfter != 0 || hasActors() }
	if !m.Acknowledged && !hasMore() {
		return
	}
	c.Bool(&m.Acknowledged)
	lastIsSet := m.Acknowledged
	if hasMore() {
		c.Uint64(&m.StagedAfter)
		lastIsSet = m.StagedAfter != 0
	}
	if hasActors() {
		wire.Slice(c, (*[]fs.ActorRun)(&m.Actors), wireActorRun)
		lastIsSet = len(m.Actors) > 0
	}
	if !lastIsSet {
		c.Fail(wire.ErrMalformed)
	}
}

func wireResult(c *wire.Coder, r *fs.TxResult) {
	wire.Uint(c, &r.Err)
	wire.Int(c, &r.Failed)
	wire.Slice(c, &r.Results, func(c *wire.Coder, r *fs.Result) {
		WireAttr(c, &r.Attr)
		WireAttr(c, &r.Parent)
		WireAttr(c, &r.Replaced)
		c.Uint64(&r.N)
	})
	c.Uint64(&r.Index)
}

// WireSnapshotSchedule encodes or decodes a schedule.
func WireSnapshotSchedule(c *wire.Coder, s *fs.SnapshotSchedule) {
	wire.Int(c, &s.Hourly)
	wire.Int(c, &s.Daily)
}

// WireExpiredSnapshot encodes or decodes the removal of an automatic snapshot.
func WireExpiredSnapshot(c *wire.Coder, e *fs.ExpiredSnapshot) {
	c.String(&e.Name)
	wire.Int(c, &e.Time)
	c.String(&e.Reason)
	c.Bool(&e.Early)
}

// WireAccount encodes or decodes an account without its name.
func WireAccount(c *wire.Coder, a *fs.Account) {
	c.String((*string)(&a.Secret))
	c.String(&a.Directory)
	c.Bool(&a.ReadOnly)
	c.Bool(&a.Root)
	wire.Uint(c, &a.UID)
	wire.Uint(c, &a.GID)
	wire.Slice(c, &a.Groups, wire.Uint[uint32])
	wire.Int(c, &a.Expires)
}

// WireBackup encodes or decodes b.
func WireBackup(c *wire.Coder, b *fs.BackupStatus) {
	c.String(&b.Place)
	wire.Int(c, &b.Every)
	c.Bool(&b.Complete)
	wire.Int(c, &b.Time)
}

// WireRateLimit codes a rate limit.
func WireRateLimit(c *wire.Coder, l *fs.RateLimit) {
	c.String(&l.Account)
	c.String(&l.Host)
	c.String(&l.Path)
	c.Uint64(&l.Bytes)
	c.Uint64(&l.Calls)
}
