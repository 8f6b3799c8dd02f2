// Package csi is a driver for the Container Storage Interface (CSI), with which Kubernetes makes
// and mounts volumes. A volume is a directory with a quota. The controller service runs once in a
// cluster and makes volumes and snapshots; the node service runs on each machine and mounts them.
//
// The specification is at https://github.com/container-storage-interface/spec.
package csi

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"dfs/fs"
)

// Name is the driver's name in Kubernetes.
const Name = "csi.dfs"

// Config says what to serve: the controller service, the node service or both.
type Config struct {
	Version    string
	Controller *ControllerConfig
	Node       *NodeConfig
	Logger     *slog.Logger
}

// Serve handles calls on ln until ctx ends, and closes ln. Operations that are running then are
// cancelled.
func Serve(ctx context.Context, ln net.Listener, cfg Config) error {
	server := grpc.NewServer(grpc.UnaryInterceptor(withStatus), grpc.WaitForHandlers(true))
	csi.RegisterIdentityServer(server, &identity{version: cfg.Version})
	if cfg.Controller != nil {
		c, err := newController(ctx, *cfg.Controller, cfg.Logger)
		if err != nil {
			return errors.Join(err, ln.Close())
		}
		defer c.close()
		csi.RegisterControllerServer(server, c)
	}
	if cfg.Node != nil {
		if cfg.Node.Cgroup != "" { // report a mistake now, not when a pod waits for its volume
			group, err := openCgroup(cfg.Node.Cgroup)
			if err != nil {
				return errors.Join(err, ln.Close())
			}
			_ = group.Close() // nothing was written to it
		}
		n := &node{NodeConfig: *cfg.Node, log: cfg.Logger}
		defer n.walks.close()
		csi.RegisterNodeServer(server, n)
		if n.Upgrade != nil {
			ctx, cancel := context.WithCancel(ctx)
			var upgrading sync.WaitGroup
			defer upgrading.Wait()
			defer cancel()
			staged := n.staged()
			upgrading.Go(func() { n.upgrade(ctx, staged, cfg.Logger) })
		}
	}
	defer context.AfterFunc(ctx, server.Stop)()
	err := server.Serve(ln)
	server.Stop() // waits for the calls
	if ctx.Err() != nil {
		return nil
	}
	return err
}

type identity struct {
	csi.UnimplementedIdentityServer
	version string
}

func (i *identity) GetPluginInfo(context.Context, *csi.GetPluginInfoRequest) (*csi.GetPluginInfoResponse, error) {
	return &csi.GetPluginInfoResponse{Name: Name, VendorVersion: i.version}, nil
}

// GetPluginCapabilities describes both services, no matter which of them this process serves.
func (i *identity) GetPluginCapabilities(context.Context,
	*csi.GetPluginCapabilitiesRequest) (*csi.GetPluginCapabilitiesResponse, error) {
	return &csi.GetPluginCapabilitiesResponse{Capabilities: []*csi.PluginCapability{
		{Type: &csi.PluginCapability_Service_{Service: &csi.PluginCapability_Service{
			Type: csi.PluginCapability_Service_CONTROLLER_SERVICE}}},
		{Type: &csi.PluginCapability_VolumeExpansion_{VolumeExpansion: &csi.PluginCapability_VolumeExpansion{
			Type: csi.PluginCapability_VolumeExpansion_ONLINE}}},
	}}, nil
}

// Probe always succeeds. If the cluster does not respond, starting the driver again would not help.
func (i *identity) Probe(context.Context, *csi.ProbeRequest) (*csi.ProbeResponse, error) {
	return &csi.ProbeResponse{}, nil
}

// withStatus gives errors the gRPC code that the specification demands.
func withStatus(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	response, err := handle(ctx, request)
	if err == nil {
		return response, nil
	}
	if _, ok := err.(interface{ GRPCStatus() *status.Status }); ok { // the call is not implemented
		return nil, err
	}
	return nil, status.Error(codeOf(err), err.Error())
}

func codeOf(err error) codes.Code {
	switch {
	case errors.Is(err, context.Canceled):
		return codes.Canceled
	case errors.Is(err, context.DeadlineExceeded):
		return codes.DeadlineExceeded
	}
	switch fs.CodeOf(err) {
	case fs.CodeNotExist, fs.CodeNotDir:
		return codes.NotFound
	case fs.CodeExist:
		return codes.AlreadyExists
	case fs.CodeInvalid, fs.CodeNameTooLong:
		return codes.InvalidArgument
	case fs.CodeNoSpace, fs.CodeQuota, fs.CodeTooLarge:
		return codes.ResourceExhausted
	case fs.CodeBusy, fs.CodeConflict:
		return codes.Aborted
	case fs.CodeUnavailable, fs.CodeTimeout, fs.CodeFenced, fs.CodeClosed:
		return codes.Unavailable
	case fs.CodePermission, fs.CodeAccess, fs.CodeReadOnly:
		return codes.PermissionDenied
	case fs.CodeNotSupported:
		return codes.FailedPrecondition
	}
	return codes.Internal
}

// busy has the names for which an operation is running.
type busy struct{ names sync.Map }

// begin returns ErrBusy if an operation for the name is running. Otherwise the caller calls end
// after its own.
func (b *busy) begin(name string) (end func(), err error) {
	if _, running := b.names.LoadOrStore(name, true); running {
		return nil, fmt.Errorf("an earlier call for %s is still running: %w", name, fs.ErrBusy)
	}
	return func() { b.names.Delete(name) }, nil
}
