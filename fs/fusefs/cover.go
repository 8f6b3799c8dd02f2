package fusefs

import (
	"cmp"

	"dfs/fs/fusefs/internal/mountpoint"
)

// Cover is a mount on which all calls wait, until the real one takes its place.
type Cover = mountpoint.Cover

// MountCover covers the mount point of a configuration that has no FS yet.
func MountCover(cfg Config) (*Cover, error) {
	return mountpoint.MountCover(cfg.Dir, &mountpoint.Options{FsName: cmp.Or(cfg.FsName, "dfs"),
		Subtype: cmp.Or(cfg.Subtype, "dfs"), MaxWrite: defaultMaxWrite, AllowOther: cfg.AllowOther, Logger: cfg.Logger})
}
