package s3server

import (
	"io"
	"strconv"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/versity/versitygw/s3api/middlewares"
	"github.com/versity/versitygw/s3api/utils"
	"github.com/versity/versitygw/s3err"
)

// algorithms are those of the checksums that a client can send in a header.
var algorithms = [...]utils.HashType{
	utils.HashTypeCRC32, utils.HashTypeCRC32C, utils.HashTypeCRC64NVME, utils.HashTypeSha1, utils.HashTypeSha256,
	utils.HashTypeSha512, utils.HashTypeMd5, utils.HashTypeXXHASH64, utils.HashTypeXXHASH3, utils.HashTypeXXHASH128,
}

// checksums are the values from a request, in the order of algorithms.
type checksums [len(algorithms)]*string

// checksum is one checksum in base64. The zero value is none.
type checksum struct {
	Algorithm utils.HashType
	Value     string
}

func (c checksum) name() types.ChecksumAlgorithm {
	return types.ChecksumAlgorithm(strings.ToUpper(string(c.Algorithm)))
}

// given returns the checksums that have a value.
func (c checksums) given() (list []checksum) {
	for i, sum := range c {
		if value(sum) != "" {
			list = append(list, checksum{algorithms[i], *sum})
		}
	}
	return list
}

// verified returns a reader that fails at the end of a body if its checksum is wrong, and a
// function that returns the checksum afterwards. The library itself checks one that comes after the
// body.
func (c checksums) verified(body io.Reader) (io.Reader, func() checksum, error) {
	if r, ok := body.(middlewares.ChecksumReader); ok && r.Algorithm() != "" {
		return body, func() checksum { return checksum{utils.HashType(r.Algorithm()), r.Checksum()} }, nil
	}
	var last checksum
	for _, last = range c.given() {
		r, err := utils.NewHashReader(body, last.Value, last.Algorithm)
		if err != nil {
			return nil, nil, err
		}
		body = r
	}
	return body, func() checksum { return last }, nil
}

// verifyParts checks the checksums in a request that completes an upload: those of single parts,
// and that of the whole object. parts are those that the request names, in its order.
func (t *tree) verifyParts(in *s3.CompleteMultipartUploadInput, parts []part) error {
	for i, p := range in.MultipartUpload.Parts {
		for _, want := range (checksums{
			p.ChecksumCRC32, p.ChecksumCRC32C, p.ChecksumCRC64NVME, p.ChecksumSHA1, p.ChecksumSHA256, p.ChecksumSHA512,
			p.ChecksumMD5, p.ChecksumXXHASH64, p.ChecksumXXHASH3, p.ChecksumXXHASH128,
		}).given() {
			got, err := t.checksumOf(&parts[i], want.Algorithm)
			if err != nil {
				return err
			}
			if got != want.Value {
				return s3err.GetInvalidPartErr(*in.UploadId, *p.PartNumber, *p.ETag)
			}
		}
	}
	for _, want := range (checksums{
		in.ChecksumCRC32, in.ChecksumCRC32C, in.ChecksumCRC64NVME, in.ChecksumSHA1, in.ChecksumSHA256, in.ChecksumSHA512,
		in.ChecksumMD5, in.ChecksumXXHASH64, in.ChecksumXXHASH3, in.ChecksumXXHASH128,
	}).given() {
		if err := t.verifyWhole(parts, want); err != nil {
			return err
		}
	}
	return nil
}

// verifyWhole checks the checksum of an object. S3 has two kinds: a CRC of the content, and a
// checksum of the checksums of the parts, which may end in their number.
func (t *tree) verifyWhole(parts []part, want checksum) error {
	ofSums, noSums := utils.NewCompositeChecksumReader(want.Algorithm) // CRC-64 has only the first kind
	ofContent := ""
	for i := range parts {
		sum, err := t.checksumOf(&parts[i], want.Algorithm)
		if err == nil && noSums == nil {
			err = ofSums.Process(sum)
		}
		if err == nil && utils.IsChecksumComposable(want.name()) {
			if i > 0 {
				sum, err = utils.AddCRCChecksum(want.name(), ofContent, sum, int64(parts[i].attr.Size))
			}
			ofContent = sum
		}
		if err != nil {
			return err
		}
	}
	if want.Value == ofContent || noSums == nil && strings.TrimSuffix(want.Value, "-"+strconv.Itoa(len(parts))) == ofSums.Sum() {
		return nil
	}
	return s3err.GetChecksumBadDigestErr(want.name())
}

// checksumOf returns a checksum of a part. It reads the part unless that was uploaded with such a
// checksum.
func (t *tree) checksumOf(p *part, algorithm utils.HashType) (string, error) {
	m, err := t.metadataOf(&p.attr)
	if err != nil || m.Checksum.Algorithm == algorithm {
		return m.Checksum.Value, err
	}
	s, err := t.FS.OpenReader(t.life, p.attr.Ino)
	if err != nil {
		return "", err
	}
	defer s.Release()
	r, err := utils.NewHashReader(&content{life: t.life, log: t.log, file: s, to: s.Attr().Size}, "", algorithm)
	if err != nil {
		return "", err
	}
	_, err = io.Copy(io.Discard, r)
	return r.Sum(), err
}
