package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path"
	"strings"

	"github.com/spf13/pflag"

	"dfs/cmd/dfsmount/mount"
	"dfs/cmd/internal/config"
	"dfs/cmd/internal/mountpath"
	"dfs/cmd/internal/version"
	"dfs/fs"
)

// splitSource splits the argument NODES, which may name a directory as for NFS: a,b:/www.
func splitSource(source string) (hosts, subtree string) {
	hosts, below, ok := strings.Cut(source, ":/")
	if !ok || strings.HasPrefix(below, "/") { // a URL, which ParseAddrs refuses
		return source, ""
	}
	return hosts, "/" + below
}

// setSource sets the nodes. The kernel gets the whole source as the name of the mount, because
// "mount -a" recognizes a line of fstab by it.
func (m *mounter) setSource(source string) {
	m.source = source
	m.Hosts, _ = splitSource(source)
}

// chooseSubtree sets --subtree to a clean path from the root of the filesystem, so that it means the
// same for each later process of the mount.
func (m *mounter) chooseSubtree(ctx context.Context, flags *pflag.FlagSet) (err error) {
	_, inSource := splitSource(m.source)
	if err := errors.Join(config.CheckPath(inSource), m.checkSubtree()); err != nil {
		return fmt.Errorf("%w: the directory to mount: %v", config.ErrUsage, err)
	}
	subtree := m.Subtree
	switch {
	case inSource == "" && subtree == "":
		return nil
	case inSource == "":
		if subtree, err = m.resolveSubtree(ctx); err != nil {
			return err
		}
	case subtree != "" && config.CleanPath(subtree) != config.CleanPath(inSource):
		return fmt.Errorf("%w: %s and --subtree %s name different directories; give only one", config.ErrUsage, m.source, subtree)
	default:
		subtree = config.CleanPath(inSource)
	}
	return flags.Set("subtree", subtree)
}

// checkSubtree refuses a --subtree that would become the root by mistake.
func (m *mounter) checkSubtree() error {
	if local, err := mountpath.Locate(mountpath.Table, m.Subtree); err != nil || local != nil || m.Subtree == "" {
		return err
	}
	if config.CleanPath(m.Subtree) == "/" && !strings.HasPrefix(strings.TrimPrefix(m.Subtree, config.PathPrefix), "/") {
		return fmt.Errorf("%q is not in a mount of dfs; the root of the filesystem is /", m.Subtree)
	}
	return config.CheckPath(m.Subtree)
}

// resolveSubtree returns the path of --subtree from the root of the filesystem. An absolute path
// means itself, unless that cannot be mounted and the path leads into another mount on this machine.
// A directory that is missing never turns into the root.
func (m *mounter) resolveSubtree(ctx context.Context) (_ string, err error) {
	literal, absolute := config.CleanPath(m.Subtree), path.IsAbs(m.Subtree)
	local, err := mountpath.Locate(mountpath.Table, m.Subtree)
	if err != nil || local == nil || m.fake || absolute && local.Mount.Dir == m.Dir {
		return literal, err
	}
	cfg := m.Mount
	cfg.Subtree, cfg.CacheDir = literal, ""
	if err := cfg.Validate(); err != nil {
		return "", err
	}
	client, err := mount.Connect(ctx, cfg, mount.Deps{Version: version.String(), ReadOnly: true,
		Logger: slog.New(slog.DiscardHandler)})
	if err != nil && absolute && m.Replace { // the running mount has the options for connecting
		return literal, nil
	}
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, closeClient(ctx, client)) }()
	if absolute { // a mount's certificate has no other way to ask whether a directory exists
		if err := client.Start(ctx, nil); !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrAccess) {
			return literal, err
		}
	}
	within, err := local.FromRoot(ctx, client.Admin())
	if err != nil {
		return "", fmt.Errorf("--subtree %s is in the mount %s: %w; give the path from the root of the filesystem, as %s/PATH",
			m.Subtree, local.Mount.Dir, err, config.PathPrefix)
	}
	if absolute && within == "/" {
		return literal, nil
	}
	return within, nil
}
