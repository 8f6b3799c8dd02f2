package metarpc

import (
	"context"

	"google.golang.org/grpc"

	"dfs/fs"
	"dfs/raftmeta/metapb"
)

// Document implements fs.Documents.
func (c *Client) Document(ctx context.Context, name fs.DocumentName) (d fs.Document, err error) {
	err = c.retry(ctx, "read the "+string(name), func(ctx context.Context, _ leaderRef, conn grpc.ClientConnInterface) error {
		reply, err := metapb.NewDocumentsClient(conn).Get(ctx, toDocument(fs.Document{Name: name}), callOptions()...)
		d = fromDocument(reply)
		return err
	})
	return d, err
}

// PutDocument implements fs.Documents.
func (c *Client) PutDocument(ctx context.Context, d fs.Document) error {
	return c.retry(ctx, "store the "+string(d.Name), func(ctx context.Context, _ leaderRef, conn grpc.ClientConnInterface) error {
		_, err := metapb.NewDocumentsClient(conn).Put(ctx, toDocument(d), callOptions()...)
		return err
	})
}

type documentsServer struct {
	metapb.UnimplementedDocumentsServer
	cluster *clusterServer
}

func (s documentsServer) Get(ctx context.Context, r *metapb.Document) (*metapb.Document, error) {
	to := s.cluster.to.Documents
	return query(ctx, s.cluster, checkDocument(r), to != nil, "documents", func() (fs.Document, error) {
		return to.Document(ctx, fs.DocumentName(r.GetName()))
	}, toDocument)
}

func (s documentsServer) Put(ctx context.Context, r *metapb.Document) (*metapb.Empty, error) {
	to := s.cluster.to.Documents
	return s.cluster.change(ctx, checkDocument(r), to != nil, "documents", func() error {
		return to.PutDocument(ctx, fromDocument(r))
	})
}

func checkDocument(r *metapb.Document) error {
	if len(r.GetName()) > fs.NameMax || len(r.GetContent()) > fs.DocumentBytesMax {
		return fs.ErrTooLarge
	}
	return nil
}

func toDocument(d fs.Document) *metapb.Document {
	return &metapb.Document{Name: string(d.Name), Version: d.Version, Content: []byte(d.Content)}
}

func fromDocument(d *metapb.Document) fs.Document {
	return fs.Document{Name: fs.DocumentName(d.GetName()), Version: d.GetVersion(), Content: fs.Secret(d.GetContent())}
}
