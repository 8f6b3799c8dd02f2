package command

import (
	"fmt"

	"dfs/fs"
	"dfs/fs/wire"
)

// operatorMark begins an encoded command that has an operator before it. No command has this kind.
const operatorMark = 127

// WithOperator puts an operator before an encoded command, for the audit log. The state machine never
// sees that. It needs feature level 15.
func WithOperator(by fs.Operator, encoded []byte) []byte {
	c := wire.Encoder([]byte{operatorMark})
	wireOperator(c, &by)
	return append(c.Bytes(), encoded...)
}

// DecodeWithOperator is Decode for a command of the log, which may have an operator.
func DecodeWithOperator(data []byte) (cmd Command, by fs.Operator, err error) {
	if len(data) > 0 && data[0] == operatorMark {
		c := wire.Decoder(data[1:])
		wireOperator(c, &by)
		if c.Err() != nil {
			return nil, by, fmt.Errorf("decode the operator of a command: %w", c.Err())
		}
		data = data[len(data)-c.Left():]
	}
	cmd, err = Decode(data)
	return cmd, by, err
}

func wireOperator(c *wire.Coder, o *fs.Operator) {
	c.String(&o.Certificate)
	c.String(&o.Peer)
	c.String(&o.User)
}

// WireActor codes an actor.
func WireActor(c *wire.Coder, a *fs.Actor) {
	c.Bool(&a.Known)
	wire.Uint(c, &a.UID)
	c.String(&a.Account)
	wire.Required(c, 1, &a.Process, wire.Uint)
	c.EndTags()
}

func wireActorRuns(c *wire.Coder, runs *[]fs.ActorRun) {
	wire.Slice(c, runs, func(c *wire.Coder, r *fs.ActorRun) {
		wire.Int(c, &r.From)
		WireActor(c, &r.Actor)
	})
}
