package rpc

import (
	"context"
	"errors"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"dfs/cluster/rpcerr"
	"dfs/fs"
)

func TestSession_IsSentWithACall(t *testing.T) {
	send := func(ctx context.Context) context.Context {
		var out metadata.MD
		err := sendSession(ctx, "/m", nil, nil, nil, func(ctx context.Context, _ string, _, _ any, _ *grpc.ClientConn,
			_ ...grpc.CallOption) error {
			out, _ = metadata.FromOutgoingContext(ctx)
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		return metadata.NewIncomingContext(t.Context(), out)
	}
	got, err := withCaller(send(fs.WithSession(t.Context(), &fs.Session{ID: 7, Epoch: 9, Root: 3})))
	if who := fs.CallerOf(got); err != nil || who != (fs.Caller{Session: 7, Epoch: 9}) {
		t.Errorf("the session arrived as %+v, %v", who, err)
	}
	for _, s := range []*fs.Session{{ID: 7, Epoch: 9, Root: fs.RootIno}, {ID: 7, Epoch: 9}} {
		if md, _ := metadata.FromIncomingContext(send(fs.WithSession(t.Context(), s))); len(md) > 0 {
			t.Errorf("a session without restrictions is sent: %v", md)
		}
	}
}

func TestSession_MalformedHeaderIsRefused(t *testing.T) {
	for _, named := range [][]string{{""}, {"7"}, {"7."}, {".9"}, {"0.9"}, {"7.0"}, {"-7.9"}, {"7.9.1"}, {"7.9", "7.9"},
		{"99999999999999999999.1"}} {
		ctx := metadata.NewIncomingContext(t.Context(), metadata.MD{sessionHeader: named})
		if _, err := withCaller(ctx); !errors.Is(rpcerr.FromStatus(err), fs.ErrInvalid) {
			t.Errorf("%q: %v", named, err)
		}
	}
}

func TestRequestID_IsSentAndInvalidOnesAreDropped(t *testing.T) {
	for sent, want := range map[string]string{"": "", "m-17": "m-17", "tx-3.17": "tx-3.17", "a b": "", "a\nb": "", "é": "",
		strings.Repeat("x", fs.RequestIDMax): strings.Repeat("x", fs.RequestIDMax), strings.Repeat("x", fs.RequestIDMax+1): ""} {
		var got string
		err := sendOriginUnary(fs.WithRequestID(t.Context(), sent), "/m", nil, nil, nil,
			func(ctx context.Context, _ string, _, _ any, _ *grpc.ClientConn, _ ...grpc.CallOption) error {
				md, _ := metadata.FromOutgoingContext(ctx)
				_, err := receiveOrigin(nil)(metadata.NewIncomingContext(t.Context(), md), nil, nil,
					func(ctx context.Context, _ any) (any, error) {
						got = fs.RequestID(ctx)
						return nil, nil
					})
				return err
			})
		if err != nil || got != want {
			t.Errorf("%q arrived as %q, want %q; %v", sent, got, want, err)
		}
	}
}
