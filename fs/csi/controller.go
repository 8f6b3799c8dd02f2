package csi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/container-storage-interface/spec/lib/go/csi"

	"dfs/fs"
)

func (c *controller) ControllerGetCapabilities(context.Context,
	*csi.ControllerGetCapabilitiesRequest) (*csi.ControllerGetCapabilitiesResponse, error) {
	response := &csi.ControllerGetCapabilitiesResponse{}
	for _, t := range []csi.ControllerServiceCapability_RPC_Type{
		csi.ControllerServiceCapability_RPC_CREATE_DELETE_VOLUME,
		csi.ControllerServiceCapability_RPC_EXPAND_VOLUME,
		csi.ControllerServiceCapability_RPC_CLONE_VOLUME,
		csi.ControllerServiceCapability_RPC_LIST_VOLUMES,
		csi.ControllerServiceCapability_RPC_GET_CAPACITY,
		csi.ControllerServiceCapability_RPC_CREATE_DELETE_SNAPSHOT,
		csi.ControllerServiceCapability_RPC_LIST_SNAPSHOTS,
	} {
		response.Capabilities = append(response.Capabilities, &csi.ControllerServiceCapability{
			Type: &csi.ControllerServiceCapability_Rpc{Rpc: &csi.ControllerServiceCapability_RPC{Type: t}}})
	}
	return response, nil
}

// checkCapabilities returns an error unless volumes can be used in all of these ways. All access
// modes are possible, because mounts are coherent.
func checkCapabilities(list ...*csi.VolumeCapability) error {
	if len(list) == 0 {
		return fmt.Errorf("volume_capabilities is missing: %w", fs.ErrInvalid)
	}
	for _, v := range list {
		if v == nil || v.GetAccessMode() == nil || v.GetAccessType() == nil {
			return fmt.Errorf("volume_capability is missing or incomplete: %w", fs.ErrInvalid)
		}
		if v.GetBlock() != nil {
			return fmt.Errorf("volumes are directories, not block devices: %w", fs.ErrInvalid)
		}
	}
	return nil
}

// checkParameters returns an error for the parameters of a class: this driver has none.
func checkParameters(lists ...map[string]string) error {
	for _, list := range lists {
		for name := range list {
			if !strings.HasPrefix(name, "csi.storage.k8s.io/") { // information about the claim
				return fmt.Errorf("unknown parameter %q: this driver has none: %w", name, fs.ErrInvalid)
			}
		}
	}
	return nil
}

// capacity is a CapacityRange. 0: no such bound.
type capacity struct{ required, limit uint64 }

func capacityOf(r *csi.CapacityRange) (capacity, error) {
	if required, limit := r.GetRequiredBytes(), r.GetLimitBytes(); required < 0 || limit < 0 || limit > 0 && required > limit {
		return capacity{}, fmt.Errorf("capacity_range of %d to %d bytes: %w", required, limit, fs.ErrInvalid)
	}
	return capacity{uint64(r.GetRequiredBytes()), uint64(r.GetLimitBytes())}, nil
}

// has reports whether a volume with this quota fulfils the request. 0: no quota.
func (c capacity) has(quota uint64) bool {
	return (quota == 0 || quota >= c.required) && (c.limit == 0 || quota > 0 && quota <= c.limit)
}

func (c *controller) CreateVolume(ctx context.Context, r *csi.CreateVolumeRequest) (*csi.CreateVolumeResponse, error) {
	if r.GetName() == "" {
		return nil, fmt.Errorf("name is missing: %w", fs.ErrInvalid)
	}
	if err := checkCapabilities(r.GetVolumeCapabilities()...); err != nil {
		return nil, err
	}
	if err := checkParameters(r.GetParameters(), r.GetMutableParameters()); err != nil {
		return nil, err
	}
	want, err := capacityOf(r.GetCapacityRange())
	if err != nil {
		return nil, err
	}
	id := idOf(r.GetName())
	return run(ctx, c, "volume "+id, func(ctx context.Context) (*csi.CreateVolumeResponse, error) {
		size, err := c.ensureVolume(ctx, id, want, r.GetVolumeContentSource())
		return &csi.CreateVolumeResponse{Volume: &csi.Volume{VolumeId: id, CapacityBytes: int64(size),
			ContentSource: r.GetVolumeContentSource()}}, err
	})
}

// ensureVolume creates a volume unless it exists, and returns its quota. ErrExist: there is another
// volume with this ID.
func (c *controller) ensureVolume(ctx context.Context, id string, want capacity,
	source *csi.VolumeContentSource) (uint64, error) {
	found, err := c.find(ctx, id)
	if err == nil {
		return c.existing(ctx, id, found.Ino, want, source)
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return 0, err
	}
	if err := c.discard(ctx, id); err != nil {
		return 0, err
	}
	from, err := c.originOf(ctx, source)
	if err != nil {
		return 0, err
	}
	size := want.required
	if from != nil && want.has(from.size) {
		size = cmp.Or(size, from.size)
	}
	size = cmp.Or(size, want.limit)
	return size, c.newVolume(ctx, id, size, from)
}

func (c *controller) existing(ctx context.Context, id string, dir fs.Ino, want capacity,
	source *csi.VolumeContentSource) (uint64, error) {
	size, err := c.size(ctx, dir)
	if err != nil {
		return 0, err
	}
	if !want.has(size) {
		return 0, fmt.Errorf("volume %s exists with %d bytes: %w", id, size, fs.ErrExist)
	}
	from, err := c.Files.Getxattr(ctx, dir, originXattr)
	if err != nil && !errors.Is(err, fs.ErrNoXattr) {
		return 0, err
	}
	if wanted := source.GetVolume().GetVolumeId() + source.GetSnapshot().GetSnapshotId(); wanted != string(from) {
		return 0, fmt.Errorf("volume %s exists as a copy of %q, not of %q: %w", id, from, wanted, fs.ErrExist)
	}
	return size, nil
}

func (c *controller) DeleteVolume(ctx context.Context, r *csi.DeleteVolumeRequest) (*csi.DeleteVolumeResponse, error) {
	id := r.GetVolumeId()
	if !plainID.MatchString(id) {
		return nil, fmt.Errorf("volume_id %q is not one of this driver: %w", id, fs.ErrInvalid)
	}
	return run(ctx, c, "volume "+id, func(ctx context.Context) (*csi.DeleteVolumeResponse, error) {
		return &csi.DeleteVolumeResponse{}, c.removeVolume(ctx, id)
	})
}

func (c *controller) ControllerExpandVolume(ctx context.Context,
	r *csi.ControllerExpandVolumeRequest) (*csi.ControllerExpandVolumeResponse, error) {
	id := r.GetVolumeId()
	want, err := capacityOf(r.GetCapacityRange())
	if err != nil {
		return nil, err
	}
	if id == "" || want == (capacity{}) {
		return nil, fmt.Errorf("volume_id or capacity_range is missing: %w", fs.ErrInvalid)
	}
	return run(ctx, c, "volume "+id, func(ctx context.Context) (*csi.ControllerExpandVolumeResponse, error) {
		dir, err := c.find(ctx, id)
		if err != nil {
			return nil, err
		}
		size, err := c.size(ctx, dir.Ino)
		if err != nil {
			return nil, err
		}
		if want.limit > 0 && (size == 0 || size > want.limit) {
			return nil, fmt.Errorf("volume %s is larger than limit_bytes, and cannot shrink: %w", id, fs.ErrInvalid)
		}
		if size > 0 && size < want.required { // without a quota, there is room for everything
			size = want.required
			err = c.resize(ctx, id, size)
		}
		return &csi.ControllerExpandVolumeResponse{CapacityBytes: int64(cmp.Or(size, want.required))}, err
	})
}

func (c *controller) ValidateVolumeCapabilities(ctx context.Context,
	r *csi.ValidateVolumeCapabilitiesRequest) (*csi.ValidateVolumeCapabilitiesResponse, error) {
	if r.GetVolumeId() == "" || len(r.GetVolumeCapabilities()) == 0 {
		return nil, fmt.Errorf("volume_id or volume_capabilities is missing: %w", fs.ErrInvalid)
	}
	if _, err := c.find(ctx, r.GetVolumeId()); err != nil {
		return nil, err
	}
	err := cmp.Or(checkCapabilities(r.GetVolumeCapabilities()...),
		checkParameters(r.GetParameters(), r.GetMutableParameters()))
	if err != nil {
		return &csi.ValidateVolumeCapabilitiesResponse{Message: err.Error()}, nil
	}
	return &csi.ValidateVolumeCapabilitiesResponse{Confirmed: &csi.ValidateVolumeCapabilitiesResponse_Confirmed{
		VolumeContext: r.GetVolumeContext(), VolumeCapabilities: r.GetVolumeCapabilities(), Parameters: r.GetParameters()}}, nil
}

func (c *controller) ListVolumes(ctx context.Context, r *csi.ListVolumesRequest) (*csi.ListVolumesResponse, error) {
	after, err := token(r.GetStartingToken())
	if err != nil {
		return nil, err
	}
	response := &csi.ListVolumesResponse{}
	var dirs []fs.Ino
	err = c.list(ctx, fs.Cookie(after), func(e *fs.Dirent) bool {
		if !e.Attr.IsDir() || !plainID.MatchString(e.Name) {
			return true
		}
		if n := len(dirs); n > 0 && n == int(r.GetMaxEntries()) {
			response.NextToken = strconv.FormatUint(after, 10)
			return false
		}
		after = uint64(e.Cookie)
		dirs = append(dirs, e.Attr.Ino)
		response.Entries = append(response.Entries, &csi.ListVolumesResponse_Entry{Volume: &csi.Volume{VolumeId: e.Name}})
		return true
	})
	for i, dir := range dirs {
		size, sizeErr := c.size(ctx, dir)
		if err = cmp.Or(err, sizeErr); err != nil {
			return nil, err
		}
		response.Entries[i].Volume.CapacityBytes = int64(size)
	}
	return response, err
}

func (c *controller) GetCapacity(ctx context.Context, r *csi.GetCapacityRequest) (*csi.GetCapacityResponse, error) {
	if len(r.GetVolumeCapabilities()) > 0 && checkCapabilities(r.GetVolumeCapabilities()...) != nil {
		return &csi.GetCapacityResponse{}, nil // there is no room for volumes of that kind
	}
	s, err := c.Files.Statfs(ctx, c.dir)
	return &csi.GetCapacityResponse{AvailableCapacity: int64(s.FreeBytes)}, err
}
