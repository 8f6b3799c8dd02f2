package metarpc

import (
	"context"

	"google.golang.org/grpc"

	"dfs/cluster/rpcerr"
	"dfs/fs"
	"dfs/raftmeta/metapb"
)

// The history of the cluster: client, server and conversions.

// NoteHistory adds at most fs.HistoryBatchMax entries to the history. It needs feature level 16.
func (c *Client) NoteHistory(ctx context.Context, entries []fs.HistoryEntry) error {
	return c.retry(ctx, "add to the history", func(ctx context.Context, _ leaderRef, conn grpc.ClientConnInterface) error {
		_, err := metapb.NewHistoryClient(conn).Note(ctx, toHistoryEntries(entries), callOptions()...)
		return err
	})
}

// History returns the history from a time on, as far as the node at addr has it.
func (c *Client) History(ctx context.Context, addr string, since fs.Time) ([]fs.HistoryEntry, error) {
	conn, err := c.cfg.Dial(addr)
	if err != nil {
		return nil, err
	}
	reply, err := metapb.NewHistoryClient(conn).Read(ctx, &metapb.HistoryEntry{Time: int64(since)}, callOptions()...)
	return each(reply.GetEntries(), fromHistoryEntry), rpcerr.FromStatus(err)
}

type historyServer struct {
	metapb.UnimplementedHistoryServer
	cluster *clusterServer
}

func (s historyServer) Note(ctx context.Context, r *metapb.HistoryEntries) (*metapb.Empty, error) {
	note := s.cluster.to.NoteHistory
	return s.cluster.change(ctx, nil, note != nil, "history", func() error {
		return note(ctx, each(r.GetEntries(), fromHistoryEntry))
	})
}

func (s historyServer) Read(ctx context.Context, r *metapb.HistoryEntry) (*metapb.HistoryEntries, error) {
	read := s.cluster.to.History
	return query(ctx, s.cluster, nil, read != nil, "history", func() ([]fs.HistoryEntry, error) {
		return read(ctx, fs.Time(r.GetTime()))
	}, toHistoryEntries)
}

func toHistoryEntries(list []fs.HistoryEntry) *metapb.HistoryEntries {
	return &metapb.HistoryEntries{Entries: each(list, toHistoryEntry)}
}

func toHistoryEntry(e fs.HistoryEntry) *metapb.HistoryEntry {
	return &metapb.HistoryEntry{Time: int64(e.Time), Kind: []byte(e.Kind), Name: []byte(e.Name), Subject: []byte(e.Subject),
		Text: []byte(e.Text), Until: int64(e.Until),
		Severity: []byte(e.Seen.Severity), Variant: []byte(e.Seen.Variant), Size: e.Seen.Size}
}

func fromHistoryEntry(e *metapb.HistoryEntry) fs.HistoryEntry {
	return fs.HistoryEntry{Time: fs.Time(e.GetTime()), Kind: fs.HistoryKind(e.GetKind()), Name: string(e.GetName()),
		Subject: string(e.GetSubject()), Text: string(e.GetText()), Until: fs.Time(e.GetUntil()),
		Seen: fs.Gravity{Severity: string(e.GetSeverity()), Variant: string(e.GetVariant()), Size: e.GetSize()}}
}
