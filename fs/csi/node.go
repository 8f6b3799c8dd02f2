package csi

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sys/unix"

	"dfs/fs"
	"dfs/fs/fusefs"
)

// NodeConfig is what the node service needs.
type NodeConfig struct {
	ID        string   // of this machine in Kubernetes
	Directory string   // of the volumes, as fs.ParseSubtree returns it
	Mount     []string // the program dfsmount with its options and nodes, without a mount point
	LogDir    string   // for a log file for each volume
	// Cgroup is the directory of a cgroup (version 2) for the mounts. It is created if it is
	// missing. Empty: they are in that of this process.
	Cgroup string
	// Upgrade hands the mount on a directory over to the program in Mount. The service calls it at
	// its start for each volume that is staged. nil: the mounts keep their version.
	Upgrade func(ctx context.Context, dir string) error
}

// node implements the node service. The kernel knows what is mounted, so a new process continues
// where an earlier one has ended.
type node struct {
	csi.UnimplementedNodeServer
	NodeConfig
	log       *slog.Logger
	running   busy
	walks     groupWalks
	signalled sync.Map // process ids with mount points, of processes that awaitEnd has told to end
}

func (n *node) NodeGetInfo(context.Context, *csi.NodeGetInfoRequest) (*csi.NodeGetInfoResponse, error) {
	return &csi.NodeGetInfoResponse{NodeId: n.ID}, nil
}

func (n *node) NodeGetCapabilities(context.Context, *csi.NodeGetCapabilitiesRequest) (*csi.NodeGetCapabilitiesResponse, error) {
	response := &csi.NodeGetCapabilitiesResponse{}
	for _, t := range []csi.NodeServiceCapability_RPC_Type{
		csi.NodeServiceCapability_RPC_STAGE_UNSTAGE_VOLUME,
		csi.NodeServiceCapability_RPC_GET_VOLUME_STATS,
		csi.NodeServiceCapability_RPC_GET_VOLUME_HEALTH,
		csi.NodeServiceCapability_RPC_VOLUME_MOUNT_GROUP,
	} {
		response.Capabilities = append(response.Capabilities, &csi.NodeServiceCapability{
			Type: &csi.NodeServiceCapability_Rpc{Rpc: &csi.NodeServiceCapability_RPC{Type: t}}})
	}
	return response, nil
}

// required returns an error unless there is a volume ID and the path in the named field is absolute.
func required(volume, field, path string) error {
	if volume == "" {
		return fmt.Errorf("volume_id is missing: %w", fs.ErrInvalid)
	}
	if !filepath.IsAbs(path) || filepath.Clean(path) != path {
		return fmt.Errorf("%s %q is not an absolute path: %w", field, path, fs.ErrInvalid)
	}
	return nil
}

// NodeStageVolume mounts a volume once for all pods of this machine.
func (n *node) NodeStageVolume(ctx context.Context, r *csi.NodeStageVolumeRequest) (*csi.NodeStageVolumeResponse, error) {
	if err := required(r.GetVolumeId(), "staging_target_path", r.GetStagingTargetPath()); err != nil {
		return nil, err
	}
	if err := checkCapabilities(r.GetVolumeCapability()); err != nil {
		return nil, err
	}
	end, err := n.running.begin(r.GetVolumeId())
	if err != nil {
		return nil, err
	}
	defer end()
	_, err = n.stage(ctx, r.GetVolumeId(), r.GetStagingTargetPath(), r.GetVolumeCapability())
	return &csi.NodeStageVolumeResponse{}, err
}

// NodeUnstageVolume unmounts a volume. When it returns, all changes are safe.
func (n *node) NodeUnstageVolume(ctx context.Context, r *csi.NodeUnstageVolumeRequest) (*csi.NodeUnstageVolumeResponse, error) {
	if err := required(r.GetVolumeId(), "staging_target_path", r.GetStagingTargetPath()); err != nil {
		return nil, err
	}
	end, err := n.running.begin(r.GetVolumeId())
	if err != nil {
		return nil, err
	}
	defer end()
	n.walks.stop(r.GetStagingTargetPath())
	n.removeOldLogs() // first, so that this volume's log stays
	if err := unmount(r.GetStagingTargetPath()); err != nil {
		return nil, err
	}
	return &csi.NodeUnstageVolumeResponse{}, n.awaitEnd(ctx, r.GetStagingTargetPath())
}

// NodePublishVolume makes a staged volume visible in the directory of a pod. If the mount is dead,
// because its supervisor has ended, it first mounts the volume again.
func (n *node) NodePublishVolume(ctx context.Context, r *csi.NodePublishVolumeRequest) (*csi.NodePublishVolumeResponse, error) {
	if err := required(r.GetVolumeId(), "target_path", r.GetTargetPath()); err != nil {
		return nil, err
	}
	if err := required(r.GetVolumeId(), "staging_target_path", r.GetStagingTargetPath()); err != nil {
		return nil, err
	}
	if err := checkCapabilities(r.GetVolumeCapability()); err != nil {
		return nil, err
	}
	gid, err := parseGroup(r.GetVolumeCapability().GetMount().GetVolumeMountGroup())
	if err != nil {
		return nil, err
	}
	end, err := n.running.begin(r.GetVolumeId())
	if err != nil {
		return nil, err
	}
	defer end()
	staged, err := n.stage(ctx, r.GetVolumeId(), r.GetStagingTargetPath(), r.GetVolumeCapability())
	if err != nil {
		return nil, err
	}
	readOnly := r.GetReadonly() || onlyReads(r.GetVolumeCapability())
	// Only for a new pod: two with different groups would otherwise take turns every minute.
	_, published, err := fusefs.MountedAt(r.GetTargetPath())
	if err == nil && !published && !readOnly && gid >= 0 {
		err = n.walks.give(ctx, r.GetStagingTargetPath(), gid)
	}
	if err != nil {
		return nil, err
	}
	return &csi.NodePublishVolumeResponse{}, bind(staged, r.GetStagingTargetPath(), r.GetTargetPath(), readOnly)
}

func (n *node) NodeUnpublishVolume(_ context.Context,
	r *csi.NodeUnpublishVolumeRequest) (*csi.NodeUnpublishVolumeResponse, error) {
	if err := required(r.GetVolumeId(), "target_path", r.GetTargetPath()); err != nil {
		return nil, err
	}
	end, err := n.running.begin(r.GetVolumeId())
	if err != nil {
		return nil, err
	}
	defer end()
	return &csi.NodeUnpublishVolumeResponse{}, unpublish(r.GetTargetPath())
}

func (n *node) NodeGetVolumeStats(_ context.Context, r *csi.NodeGetVolumeStatsRequest) (*csi.NodeGetVolumeStatsResponse, error) {
	path := r.GetVolumePath()
	if r.GetVolumeId() == "" || path == "" {
		return nil, fmt.Errorf("volume_id or volume_path is missing: %w", fs.ErrInvalid)
	}
	health, err := healthOf(path)
	if err != nil {
		return nil, err
	}
	if health != nil {
		return nil, fmt.Errorf("%s: %w", health.Message, fs.ErrUnavailable)
	}
	if waitsForCluster(path) { // statfs would keep the mount busy until the outage ends
		return nil, fmt.Errorf("the mount on %s waits for its cluster: %w", path, fs.ErrUnavailable)
	}
	var s unix.Statfs_t
	if err := unix.Statfs(path, &s); err != nil {
		return nil, fmt.Errorf("statfs %s: %w: %w", path, err, fs.ErrUnavailable)
	}
	return &csi.NodeGetVolumeStatsResponse{Usage: []*csi.VolumeUsage{
		{Unit: csi.VolumeUsage_BYTES, Total: int64(s.Blocks) * s.Bsize, Available: int64(s.Bavail) * s.Bsize,
			Used: int64(s.Blocks-s.Bfree) * s.Bsize},
		{Unit: csi.VolumeUsage_INODES, Total: int64(s.Files), Available: int64(s.Ffree), Used: int64(s.Files - s.Ffree)},
	}}, nil
}

func waitsForCluster(mountPoint string) bool {
	status, _ := os.ReadFile(filepath.Join(mountPoint, fs.StatusDir, "status")) // without it, statfs reports the error
	return bytes.Contains(status, []byte(fusefs.WaitsPrefix))
}

// NodeGetVolumeHealth reports a mount that does not work as inaccessible.
func (n *node) NodeGetVolumeHealth(_ context.Context,
	r *csi.NodeGetVolumeHealthRequest) (*csi.NodeGetVolumeHealthResponse, error) {
	if r.GetVolumeId() == "" {
		return nil, fmt.Errorf("volume_id is missing: %w", fs.ErrInvalid)
	}
	volume := &csi.VolumeHealth{VolumeId: r.GetVolumeId()}
	for _, path := range []string{r.GetStagingTargetPath(), r.GetVolumePublishPath()} {
		if path == "" {
			continue
		}
		health, err := healthOf(path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // it need not be mounted
			return nil, err
		}
		if health != nil {
			volume.HealthStatuses = []*csi.VolumeHealth_VolumeHealthEntry{health}
			break
		}
	}
	return &csi.NodeGetVolumeHealthResponse{VolumeHealth: volume}, nil
}

// healthOf returns what is wrong with the mount at path; nil: nothing. ErrNotExist: nothing is
// mounted there.
func healthOf(path string) (*csi.VolumeHealth_VolumeHealthEntry, error) {
	m, found, err := fusefs.MountedAt(filepath.Clean(path))
	broken := &csi.VolumeHealth_VolumeHealthEntry{Status: csi.VolumeHealthErrorType_INACCESSIBLE}
	switch {
	case errors.Is(err, fs.ErrBusy):
		broken.Reason, broken.Message = "MountHangs", err.Error()
	case err != nil:
		return nil, err
	case !found:
		return nil, fmt.Errorf("nothing is mounted on %s: %w", path, fs.ErrNotExist)
	case m.Dead:
		broken.Reason = "MountDied"
		broken.Message = fmt.Sprintf("the mount on %s has ended: its processes were killed, or have given up; "+
			"restart the containers that use the volume", path)
	default:
		return nil, nil
	}
	return broken, nil
}
