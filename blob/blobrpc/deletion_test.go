package blobrpc

import (
	"context"
	"testing"

	"dfs/blob/blobpb"
	"dfs/fs"
)

func TestRefusedDeletion_DoesNotReachTheStore(t *testing.T) {
	s := NewServer(nil, ServerConfig{MayDelete: func(context.Context) error { return fs.ErrUnavailable }})
	if _, err := s.Delete(t.Context(), &blobpb.DeleteRequest{}); err == nil {
		t.Error("Delete has succeeded")
	}
	if _, err := s.Drop(t.Context(), &blobpb.DropRequest{}); err == nil {
		t.Error("Drop has succeeded")
	}
}
