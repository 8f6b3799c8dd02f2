package calls

import (
	"context"
	"fmt"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

// Machines implements fs.MachineRegistry.
func (a *Admin) Machines(ctx context.Context) (fs.Machines, error) {
	return ask(ctx, &a.node, func(v state.View) (m fs.Machines, err error) {
		if m.Certificates, err = v.KnownCertificates(); err == nil {
			m.Gateways, err = v.Gateways()
		}
		return m, err
	})
}

// AddCertificates implements fs.MachineRegistry.
func (a *Admin) AddCertificates(ctx context.Context, list []fs.KnownCertificate) error {
	if _, err := a.node.Change(ctx, &command.AddCertificates{List: list}); err != nil {
		return fmt.Errorf("record certificates: %w", err)
	}
	return nil
}

// SetGateway implements fs.MachineRegistry.
func (a *Admin) SetGateway(ctx context.Context, machine string, isGateway bool) error {
	_, err := a.node.Change(ctx, &command.SetGateway{Machine: machine, IsGateway: isGateway})
	return describe("change the gateway", machine, err)
}

// checkGateway returns fs.ErrAccess if the caller has a certificate for mounts, and is no gateway.
// Below state.LevelMachines the cluster cannot know its gateways.
func (a *Admin) checkGateway(ctx context.Context) error {
	caller := fs.CallerOf(ctx).Owner
	if caller.Role != "mount" {
		return nil
	}
	machine := fs.MachineOf(caller.Name, caller.Role)
	allowed, err := ask(ctx, &a.node, func(v state.View) (bool, error) {
		if level, err := v.Level(); err != nil || level < state.LevelMachines {
			return true, err
		}
		gateways, err := v.Gateways()
		return slices.Contains(gateways, machine), err
	})
	if err == nil && !allowed {
		return fmt.Errorf(`this machine is no gateway; an operator can make it one with "dfs machine gateway %s": %w`,
			machine, fs.ErrAccess)
	}
	return err
}
