package badgerstore

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"hash/crc32"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"dfs/blob"
	"dfs/blob/blobtest"
	"dfs/fs"
	"dfs/fs/keyring"
	"dfs/test/must"
)

// The constants in this file are bytes that are on users' disks. They must never change.

func fixedKeys() *keyring.Keys {
	return must.Get(keyring.FromPlain([][]byte{bytes.Repeat([]byte{7}, 32)}))
}

func TestStoredBlobs_KeepTheirFormat(t *testing.T) {
	id, tx := blobtest.ID(0x102, 0x304), blobtest.Tx(5, 6)
	if got := hex.EncodeToString(keyOf(indexPrefix, id)); got != "6900000000000001020000000000000304" {
		t.Errorf("the key is %s", got)
	}
	twoChunks := strings.Repeat("dfs ", blob.ChunkSize/4+1)
	for name, c := range map[string]struct {
		cfg                 Config
		data, record, value string
	}{
		"plain": {Config{}, "dfs",
			"01010300000077ff53500500000000000000060000000000000069000000000000006d8dff26",
			"646673420100280002010000000000000403000000000000030000000100000060af00531134173c646673"},
		"compressed": {Config{Compress: true}, twoChunks,
			"0201040001004bb682090500000000000000060000000000000069000000000000001b00000040740078",
			"6466734202003400020100000000000004030000000000000400010002000000895bb3da17000000424e551304000000" +
				"160e161a28b52ffd6000ff6d000020646673200154040233f9ff0364667320"},
		"encrypted": {Config{Compress: true, Keys: fixedKeys()}, twoChunks,
			"020304000100fdaba21c05000000000000000600000000000000690000000000000073000000b4d8d455",
			"646673420300600002010000000000000403000000000000040001000200000000000000f27e83229ca073d68c092df9" +
				"e4a5e946c5c9739d7dfd26f912d31e1c06f257c8c608f1feec6ec059921b51e1285d93e8eb4faabf9c9ff3e961301fea" +
				"00000000f8150276fb012eaf65b9150145e693378e9e6713cf1caf79e38da827dc7b336275e3d742453d04eca5a28d2c" +
				"48a6b4924573df204e1e701b428f9066ae731400000000842a7d2a468d140f2f0d561da2042fceefc17da927ac8b03c0" +
				"aa9d5663965f31ac9067f2711b65b7e9cc5ea4"},
	} {
		t.Run(name, func(t *testing.T) {
			codec, b := must.Get(newCodec(&c.cfg)), blob.New(id, []byte(c.data))
			info := b.Info(nil)
			got, err := codec.rangeOf(must.Get(hex.DecodeString(c.value)), &info, 0, info.Length)
			if err != nil || string(got.Data) != c.data {
				t.Errorf("the value has other bytes: %v", err)
			}
			r, err := codec.decodeRecord(id, must.Get(hex.DecodeString(c.record)))
			if err != nil || r.entry(id) != (blob.Entry{ID: id, Length: info.Length, Sum: info.Sum, Staged: true, Tx: tx}) {
				t.Errorf("the record is %+v, %v", r, err)
			}
			if now := hex.EncodeToString(codec.encodeRecord(id, r)); now != c.record {
				t.Errorf("the record is written as %s", now)
			}
			// The rest depends on the compressor and on nonces.
			if now := hex.EncodeToString(codec.appendValue(nil, b)); now[:2*headerFixed] != c.value[:2*headerFixed] {
				t.Errorf("the value is written as %s", now)
			}
		})
	}
}

func TestFormatFile_KeepsItsFormat(t *testing.T) {
	cfg := testConfig(t, t.TempDir())
	cfg.Keys = fixedKeys()
	closeStore(t, openStore(t, cfg))
	const want = "dfs-blobs 2\nnode n1\ncluster c1\nkeys 53ddf039\ncrc32c 9bbf75dc\n"
	if got := must.Get(os.ReadFile(filepath.Join(cfg.Dir, FormatFile))); string(got) != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestIndexRecord_IsRefusedIfItIsDamagedOrHasUnknownFlags(t *testing.T) {
	c, id := new(codec), blobtest.ID(1, 1)
	for _, stored := range []uint32{100, 50} { // versions 1 and 2
		b := c.encodeRecord(id, record{length: 100, stored: stored})
		for at := range b {
			b[at] ^= 1
			if _, err := c.decodeRecord(id, b); !errors.Is(err, fs.ErrCorrupt) {
				t.Errorf("byte %d of %d changed: %v", at, len(b), err)
			}
			b[at] ^= 1
		}
		b[1] |= 4
		body := b[:len(b)-4]
		b = binary.LittleEndian.AppendUint32(body, crc32.Checksum(body, castagnoli()))
		if _, err := c.decodeRecord(id, b); !errors.Is(err, fs.ErrCorrupt) {
			t.Errorf("an unknown flag in version %d: %v", b[0], err)
		}
	}
}
