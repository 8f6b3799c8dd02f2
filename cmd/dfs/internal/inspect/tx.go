package inspect

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/internal/cli"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
)

// TxCommand returns the command "dfs tx".
func TxCommand(a *admin.Options) *cobra.Command {
	return admin.ParentCommand(&cobra.Command{
		Use:   "tx",
		Short: "Show flush transactions (two-phase commits)",
		Long:  txLong,
	}, txLsCommand(a), txShowCommand(a))
}

func txLsCommand(a *admin.Options) *cobra.Command {
	limit := 20
	cmd := admin.ReportCommand(a, &cobra.Command{
		Use:   "ls",
		Short: "List undecided transactions and the latest decided ones, newest first",
		Args:  cli.NoArgs,
	}, writeTxList, func(ctx context.Context, c *metarpc.Client, _ []string) ([]fs.TxStatus, error) {
		if limit < 1 || limit > 1000 {
			return nil, admin.UsageError("--limit %d: want 1 to 1000", limit)
		}
		return c.Transactions(ctx, limit)
	})
	cmd.Flags().IntVar(&limit, "limit", limit, "most transactions to list")
	return cmd
}

func txShowCommand(a *admin.Options) *cobra.Command {
	return admin.ReportCommand(a, &cobra.Command{
		Use:   "show SESSION.SEQ",
		Short: "Show one transaction: operations, blobs and their nodes",
		Args:  cli.Args(cobra.ExactArgs(1)),
	}, writeTx, func(ctx context.Context, c *metarpc.Client, args []string) (*fs.TxStatus, error) {
		id, err := fs.ParseTxID(args[0])
		if err != nil {
			return nil, admin.UsageError("%v", err)
		}
		tx, err := c.Transaction(ctx, id)
		if errors.Is(err, fs.ErrNotExist) {
			err = fmt.Errorf("this node does not know transaction %s: nodes keep only the latest transactions, "+
				"see \"dfs tx ls\"", id)
		}
		return tx, err
	})
}

func writeTxList(w io.Writer, list []fs.TxStatus) error {
	t := output.NewTable(w, "TRANSACTION\tSTATE\tINDEX\tTIME\tOPS\tBLOBS\tSTAGED ON\tFIRST OPERATION")
	for _, tx := range list {
		first := "-"
		if len(tx.Ops) > 0 {
			first = tx.Ops[0]
		}
		output.Printf(t, "%s\t%s\t%d\t%s\t%d\t%d\t%s\t%s\n", tx.ID, txState(&tx), tx.Index, tx.Time.Std().Format("15:04:05.000"),
			max(tx.OpCount, len(tx.Ops)), len(tx.Blobs), nodeList(tx.Staged), first)
	}
	return t.Flush()
}

func writeTx(w io.Writer, tx *fs.TxStatus) error {
	out := &strings.Builder{}
	output.Printf(out, "transaction %s: %s, log index %d, %s\n", tx.ID, txState(tx), tx.Index,
		tx.Time.Std().Format("2006-01-02 15:04:05.000"))
	for _, op := range tx.Ops {
		output.Printf(out, "  op    %s\n", op)
	}
	for _, b := range tx.Blobs {
		output.Printf(out, "  blob  %s, %s, checksum %08x, on %s\n",
			b.ID, humanize.IBytes(uint64(b.Length)), b.Sum, nodeList(b.Replicas))
	}
	if len(tx.Staged) > 0 {
		output.Printf(out, "  still staged on %s\n", nodeList(tx.Staged))
	}
	return output.Write(w, out.String())
}

func txState(tx *fs.TxStatus) string {
	if tx.Err == fs.CodeOK {
		return string(tx.State)
	}
	return fmt.Sprintf("refused (%v)", fs.FromCode(tx.Err))
}

func nodeList(ids []fs.NodeID) string {
	names := make([]string, 0, len(ids))
	for _, id := range ids {
		names = append(names, string(id))
	}
	return output.Dash(strings.Join(names, ","))
}

const txLong = `A mount makes its pending changes durable with flush transactions. It first stages the file data on
nodes (prepared). Then one entry of the replicated log decides about all of the changes (committed
or aborted).

A transaction is prepared only for a moment. If one stays prepared, the mount that started it hangs
or has died. When the mount's session ends, the transaction is aborted and the staged data is
deleted. That may take a day if nobody needs what the mount holds.`
