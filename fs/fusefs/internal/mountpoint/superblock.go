package mountpoint

import (
	"encoding/binary"

	"github.com/google/uuid"
)

// Offsets in the first block of a device; see "Super Block" in the kernel's documentation of ext4.
const (
	magicOffset    = 1024 + 0x38
	featuresOffset = 1024 + 0x60 // s_feature_incompat
	uuidOffset     = 1024 + 0x68

	extMagic      = 0xef53
	journalDevice = 0x8 // INCOMPAT_JOURNAL_DEV
)

// superblock returns the content of a loop device for which libblkid reports a UUID.
//
// NFS-Ganesha puts an id of the filesystem into each file handle. It takes the UUID of the block
// device, or else f_fsid of statfs(2), which a FUSE server cannot set, or else the device number,
// which differs from mount to mount. libblkid finds a UUID only in formats that it knows. This one
// is an external journal of ext4, because no program mounts or activates that by itself.
func superblock(id uuid.UUID) []byte {
	block := make([]byte, blockBytes)
	binary.LittleEndian.PutUint16(block[magicOffset:], extMagic)
	binary.LittleEndian.PutUint32(block[featuresOffset:], journalDevice)
	copy(block[uuidOffset:], id[:])
	return block
}
