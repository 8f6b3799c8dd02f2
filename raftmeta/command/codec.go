package command

import (
	"bytes"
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

// taggedMark begins a command or a result in the tagged form. No command has this kind, and no error
// this code.
const taggedMark = 126

// Encode encodes one command in its frozen form, which nodes below feature level 16 can decode. It
// leaves out the fields that are newer than that level.
func Encode(cmd Command) []byte { return encodeFrozen(make([]byte, 0, sizeOf(cmd)), cmd) }

// EncodeTagged encodes all fields of a command: in the tagged form if a tagged field is set, and
// otherwise as Encode does. It needs feature level 16.
func EncodeTagged(cmd Command) []byte {
	c := wire.Encoder(append(make([]byte, 0, sizeOf(cmd)), taggedMark))
	c.UseTags()
	if wireKindAndCommand(c, &cmd); c.HasTags() {
		return c.Bytes()
	}
	return encodeFrozen(c.Bytes()[:0], cmd)
}

func encodeFrozen(buf []byte, cmd Command) []byte {
	c := wire.Encoder(buf)
	wireKindAndCommand(c, &cmd)
	return c.Bytes()
}

// decoderOf returns a decoder for the form that a command or a result has.
func decoderOf(data []byte) *wire.Coder {
	if len(data) == 0 || data[0] != taggedMark {
		return wire.Decoder(data)
	}
	c := wire.Decoder(data[1:])
	c.UseTags()
	return c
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

// Decode is the inverse of Encode and EncodeTagged. It returns ErrUnknown for an unknown kind or an
// unknown required field, and wire.ErrMalformed for malformed data.
func Decode(data []byte) (Command, error) {
	var cmd Command
	c := decoderOf(data)
	wireKindAndCommand(c, &cmd)
	switch err := c.End(); {
	case errors.Is(err, wire.ErrUnknownTag):
		return nil, fmt.Errorf("%T has %w: %w", cmd, err, ErrUnknown)
	case err != nil && cmd == nil:
		return nil, fmt.Errorf("decode command: %w", err)
	case err != nil:
		return nil, fmt.Errorf("decode %T: %w", cmd, err)
	}
	return cmd, nil
}

func wireKindAndCommand(c *wire.Coder, cmd *Command) {
	var k kind
	if !c.Decoding() {
		k = kind(kindIn(commandTypes, *cmd))
	}
	if wire.Uint(c, &k); c.Err() != nil {
		return
	}
	if c.Decoding() {
		if *cmd = newCommand(k); *cmd == nil {
			c.Fail(fmt.Errorf("command kind %d: %w", k, ErrUnknown))
			return
		}
	}
	wireCommand(c, *cmd)
	if c.EndTags(); !c.Tagged() {
		wireFrozenTail(c, *cmd)
	}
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
func DecodeBatch(data []byte) (Batch, error) { return ViewBatch(bytes.Clone(data)) }

// ViewBatch is DecodeBatch whose result shares the memory of data.
func ViewBatch(data []byte) (Batch, error) {
	c := wire.Decoder(data)
	var v uint64
	c.Uint64(&v)
	if c.Err() == nil && v != Version {
		return nil, fmt.Errorf("log entry has version %d, this build supports %d: %w", v, Version, ErrUnknown)
	}
	var s [][]byte
	wire.Slice(c, &s, (*wire.Coder).View)
	if err := c.End(); err != nil {
		return nil, fmt.Errorf("decode log entry: %w", err)
	}
	return s, nil
}

// EncodeResult encodes the result of a transaction, for the state and for RPC. The mounts of all
// versions must decode it, so it has no tagged fields.
func EncodeResult(r *fs.TxResult) []byte {
	c := wire.Encoder(make([]byte, 0, 16+160*len(r.Results))) // three inodes take about 50 bytes each
	wireResult(c, r)
	return c.Bytes()
}

// DecodeResult is the inverse of EncodeResult. It also accepts the tagged form, so that later
// versions can send more fields to this one.
func DecodeResult(data []byte) (*fs.TxResult, error) {
	c := decoderOf(data)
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
	if k >= len(types) || types[k] == nil {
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
		wire.Required(c, 1, &m.Acknowledged, (*wire.Coder).Bool)
		wire.Required(c, 2, &m.StagedAfter, wire.Uint)
		wire.Required(c, 3, (*[]fs.ActorRun)(&m.Actors), wireActorRuns)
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
	case *EndSession:
		wire.Uint(c, &m.Session)
		wire.Uint(c, &m.Epoch)
		c.Bool(&m.Expired)
	case *Suspend:
		wire.Uint(c, &m.Session)
		wire.Uint(c, &m.Epoch)
		wire.Uint(c, &m.Mark)
		wire.Uint(c, &m.Locked)
	case *NoteLocks:
		wire.Uint(c, &m.Session)
		wire.Uint(c, &m.Epoch)
		WireLockNote(c, &m.Note)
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
		wire.Required(c, 1, &m.CheckedAfter, wire.Uint)
	case *MakeStripe:
		wire.Slice(c, &m.Data, wireSetReplicas)
		wire.Slice(c, &m.Sums, (*wire.Coder).Blob)
		wire.Slice(c, &m.Parity, WireBlobInfo)
		wire.Required(c, 1, &m.CheckedAfter, wire.Uint)
	case *DissolveStripe:
		WireBlobID(c, &m.Stripe)
		c.Bool(&m.End)
		wire.Required(c, 1, &m.CheckedAfter, wire.Uint)
	case *PutNode:
		wireNode(c, &m.Node)
		c.Bool(&m.Storing)
		wire.Required(c, 1, &m.Node.Witness, (*wire.Coder).Bool)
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
		wire.Required(c, 1, &m.Maker, (*wire.Coder).String)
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
		wire.Required(c, 1, &m.Of.Group, (*wire.Coder).Bool)
		wire.Required(c, 2, &m.Of.GID, wire.Uint)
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
	case *NoteHistory:
		wire.Slice(c, &m.Entries, WireHistoryEntry)
	case *PutDocument:
		c.String((*string)(&m.Name))
		c.Uint64(&m.Version)
		c.String((*string)(&m.Content))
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
	case *SetSnapshotHold:
		c.String(&m.Name)
		c.Bool(&m.Held)
	case *AnchorSnapshot:
		c.String(&m.Name)
		c.String(&m.Base)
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
	case *AddCertificates:
		wire.Slice(c, &m.List, WireKnownCertificate)
	case *SetGateway:
		c.String(&m.Machine)
		c.Bool(&m.IsGateway)
	case *RestoreCertificate:
		c.String(&m.Name)
	case *SetPolicy:
		c.String(&m.Path)
		WirePolicy(c, &m.Policy)
		c.Bool(&m.Remove)
	case *MarkAge:
		wire.Int(c, &m.Time)
	case *IndexUncoded:
		wire.Int(c, &m.BytesMin)
		wire.Int(c, &m.Blobs)
	case *AgeBlobs:
		wire.Slice(c, &m.Blobs, WireBlobID)
	case *SetClasses:
		c.String((*string)(&m.Node))
		wire.Slice(c, &m.Classes, (*wire.Coder).String)
	case *SetBlobPolicies:
		c.Uint64(&m.Began)
		wire.Slice(c, &m.Blobs, func(c *wire.Coder, b *BlobPolicy) {
			WireBlobID(c, &b.Blob)
			WirePolicy(c, &b.Policy)
		})
		c.Bool(&m.Done)
		wire.Required(c, 1, &m.Again, (*wire.Coder).Bool)
	default:
		panic(fmt.Sprintf("command: no codec for %T", cmd))
	}
}

func wireSetReplicas(c *wire.Coder, m *SetReplicas) {
	WireBlobID(c, &m.Blob)
	wire.Slice(c, &m.Add, WireNodeID)
	wire.Slice(c, &m.Remove, WireNodeID)
}

func wireNode(c *wire.Coder, n *fs.NodeInfo) {
	WireNodeID(c, &n.ID)
	c.String(&n.Addr)
	c.String(&n.Zone)
	c.EndTags()
}

func wireTx(c *wire.Coder, t *fs.Tx) {
	wireTxID(c, &t.ID)
	wire.Uint(c, &t.Epoch)
	c.Uint64(&t.Done)
	wire.Slice(c, &t.Ops, WireOp)
	wire.Slice(c, &t.Blobs, WireBlobInfo)
	wire.Int(c, &t.Replicas)
}

func wireResult(c *wire.Coder, r *fs.TxResult) {
	wire.Uint(c, &r.Err)
	wire.Int(c, &r.Failed)
	wire.Slice(c, &r.Results, func(c *wire.Coder, r *fs.Result) {
		WireAttr(c, &r.Attr)
		WireAttr(c, &r.Parent)
		WireAttr(c, &r.Replaced)
		c.Uint64(&r.N)
		c.EndTags()
	})
	c.Uint64(&r.Index)
	c.EndTags()
}
