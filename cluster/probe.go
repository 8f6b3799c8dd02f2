package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"

	"dfs/cluster/internal/endpoint"
	"dfs/cluster/internal/rpc"
)

// CheckFree returns an error unless this machine could listen at HOST:PORT, with TCP and with UDP.
func CheckFree(ctx context.Context, addr string) error {
	var config net.ListenConfig
	stream, err := config.Listen(ctx, "tcp", addr)
	if err != nil {
		return err
	}
	packets, err := config.ListenPacket(ctx, "udp", addr)
	if err == nil {
		err = packets.Close()
	}
	return errors.Join(err, stream.Close())
}

// CheckReachable returns an error unless HOST:PORT accepts a TCP connection. It sends no data.
func CheckReachable(ctx context.Context, addr string) error {
	conn, err := endpoint.Names.Dial(ctx, &net.Dialer{Timeout: rpc.ConnectTimeout}, addr)
	if err != nil {
		return fmt.Errorf("connect to %s: %w", addr, err)
	}
	return conn.Close()
}
