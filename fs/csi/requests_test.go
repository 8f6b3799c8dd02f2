package csi

import (
	"errors"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"

	"dfs/fs"
)

func TestFieldsOfARequest_AreHonouredOrRefused(t *testing.T) {
	t.Parallel()
	c, ctx := newWorld(t).start(nil), t.Context()
	capabilities := []*csi.VolumeCapability{{AccessType: &csi.VolumeCapability_Mount{Mount: &csi.VolumeCapability_MountVolume{}},
		AccessMode: &csi.VolumeCapability_AccessMode{Mode: csi.VolumeCapability_AccessMode_MULTI_NODE_MULTI_WRITER}}}
	for name, bytes := range map[string]int64{"limited": 2 << 20, "unlimited": 0} {
		_, err := c.CreateVolume(ctx, &csi.CreateVolumeRequest{Name: name, VolumeCapabilities: capabilities,
			CapacityRange: &csi.CapacityRange{RequiredBytes: bytes}})
		if err != nil {
			t.Fatal(err)
		}
		_, err = c.ControllerExpandVolume(ctx, &csi.ControllerExpandVolumeRequest{VolumeId: name,
			CapacityRange: &csi.CapacityRange{LimitBytes: 1 << 20}})
		if !errors.Is(err, fs.ErrInvalid) {
			t.Errorf("a limit below the size of the volume %s: %v", name, err)
		}
	}
	unknown := map[string]string{"encrypted": "true"}
	if _, err := c.CreateSnapshot(ctx, &csi.CreateSnapshotRequest{Name: "s", SourceVolumeId: "limited",
		Parameters: unknown}); !errors.Is(err, fs.ErrInvalid) {
		t.Errorf("a snapshot with an unknown parameter: %v", err)
	}
	r, err := c.ValidateVolumeCapabilities(ctx, &csi.ValidateVolumeCapabilitiesRequest{VolumeId: "limited",
		VolumeCapabilities: capabilities, Parameters: unknown})
	if err != nil || r.Confirmed != nil {
		t.Errorf("an unknown parameter is confirmed: %v, %v", r, err)
	}
}
