package blobrpc

import (
	"context"

	"google.golang.org/grpc"

	"dfs/blob"
	"dfs/blob/blobpb"
)

// RegisterWork adds the service that Client.Do calls to a gRPC server.
func (s *Server) RegisterWork(r grpc.ServiceRegistrar, w blob.Worker) {
	blobpb.RegisterWorkServer(r, &workServer{server: s, worker: w})
}

type workServer struct {
	blobpb.UnimplementedWorkServer
	server *Server
	worker blob.Worker
}

func (w *workServer) Do(ctx context.Context, t *blobpb.Task) (*blobpb.TaskResult, error) {
	return serve(ctx, w.server, func() (*blobpb.TaskResult, error) {
		result, err := w.worker.Do(ctx, taskFromPB(t))
		if err != nil {
			return nil, err
		}
		return resultToPB(result), nil
	})
}

// Do implements blob.Worker.
func (c *Client) Do(ctx context.Context, t *blob.Task) (*blob.TaskResult, error) {
	result, err := blobpb.NewWorkClient(c.conn).Do(c.withNode(ctx), taskToPB(t), c.opts...)
	if err != nil {
		return nil, c.callError("run a task", err)
	}
	return resultFromPB(result), nil
}
