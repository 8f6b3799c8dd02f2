package fs

import "context"

// Operator is the origin of a call that needs the role admin.
type Operator struct {
	Certificate string // empty without TLS
	Peer        string // the address of the caller
	User        string // the caller's own word
}

type operatorKey struct{}

// WithOperator attaches an operator to a context. A client sets only User.
func WithOperator(ctx context.Context, o Operator) context.Context {
	return context.WithValue(ctx, operatorKey{}, o)
}

// OperatorOf returns what WithOperator has attached, or the zero value.
func OperatorOf(ctx context.Context) Operator {
	o, _ := ctx.Value(operatorKey{}).(Operator)
	return o
}
