package s3server

import (
	"io"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/versity/versitygw/s3api/middlewares"
	"github.com/versity/versitygw/s3api/utils"
	"github.com/versity/versitygw/s3err"

	"dfs/fs"
)

// algorithms are those of the checksums that a client can send.
var algorithms = []utils.HashType{
	utils.HashTypeCRC32, utils.HashTypeCRC32C, utils.HashTypeCRC64NVME, utils.HashTypeSha1, utils.HashTypeSha256,
	utils.HashTypeSha512, utils.HashTypeMd5, utils.HashTypeXXHASH64, utils.HashTypeXXHASH3, utils.HashTypeXXHASH128,
}

// checksum is one checksum in base64. The zero value is none. That of an unfinished upload has no
// Value yet.
type checksum struct {
	Algorithm utils.HashType
	Value     string
	// Composite: it is a checksum of the checksums of the parts, and ends in their number ("…-3").
	Composite bool `json:",omitempty"`
}

func hashType(name types.ChecksumAlgorithm) utils.HashType {
	return utils.HashType(strings.ToLower(string(name)))
}

func (c checksum) name() types.ChecksumAlgorithm {
	return types.ChecksumAlgorithm(strings.ToUpper(string(c.Algorithm)))
}

func (c checksum) kind() types.ChecksumType {
	switch {
	case c.Algorithm == "":
		return ""
	case c.Composite:
		return types.ChecksumTypeComposite
	}
	return types.ChecksumTypeFullObject
}

// checksumField returns the field for an algorithm in a request or a reply. A dozen types of the
// libraries have the same ten fields, such as "ChecksumCRC32 *string", and no methods for them.
func checksumField[T any](message *T, algorithm utils.HashType) reflect.Value {
	return reflect.ValueOf(message).Elem().FieldByName("Checksum" + strings.ToUpper(string(algorithm)))
}

// checksumsIn returns the checksums in a request.
func checksumsIn[T any](request *T) (list []checksum) {
	for _, algorithm := range algorithms {
		if sum := value(checksumField(request, algorithm).Interface().(*string)); sum != "" {
			list = append(list, checksum{Algorithm: algorithm, Value: sum})
		}
	}
	return list
}

// setChecksum puts a checksum into a reply, and reports whether there is one.
func setChecksum[T any](reply *T, c checksum) bool {
	if c.Value == "" || !slices.Contains(algorithms, c.Algorithm) { // the owner of a file can store anything
		return false
	}
	checksumField(reply, c.Algorithm).Set(reflect.ValueOf(&c.Value))
	return true
}

// verified returns a reader that fails at the end of a body if one of the given checksums is wrong,
// and a function that returns the checksum to store afterwards: one of the wanted algorithm, or
// without that, the client's. The library itself checks one that comes after the body.
func verified(body io.Reader, given []checksum, wanted utils.HashType) (io.Reader, func() checksum, error) {
	algorithm, sum := utils.HashType(""), func() string { return "" }
	if r, ok := body.(middlewares.ChecksumReader); ok && r.Algorithm() != "" {
		algorithm, sum = hashType(types.ChecksumAlgorithm(r.Algorithm())), r.Checksum
	}
	if n := len(given); wanted != "" && wanted != algorithm && (n == 0 || given[n-1].Algorithm != wanted) {
		given = append(given, checksum{Algorithm: wanted})
	}
	for _, c := range given {
		r, err := utils.NewHashReader(body, c.Value, c.Algorithm)
		if err != nil {
			return nil, nil, err
		}
		body, algorithm, sum = r, c.Algorithm, r.Sum
	}
	return body, func() checksum { return checksum{Algorithm: algorithm, Value: sum()} }, nil
}

// checksumOf reads a range of a file, and returns its checksum. The caller checks the permission.
func (t *tree) checksumOf(ino fs.Ino, from, length uint64, algorithm utils.HashType) (checksum, error) {
	s, err := t.FS.OpenReader(t.life, ino)
	if err != nil {
		return checksum{}, err
	}
	defer s.Release()
	s.Until(from + length)
	body := &content{life: t.life, log: t.log, load: t.load, file: s, from: from, to: min(from+length, s.Attr().Size)}
	r, err := utils.NewHashReader(body, "", algorithm)
	if err != nil {
		return checksum{}, err
	}
	_, err = io.Copy(io.Discard, r)
	return checksum{Algorithm: algorithm, Value: r.Sum()}, err
}

// verify checks the checksums in a request that completes an upload: those of single parts, and
// that of the whole object. parts are those that the request names, in its order. It returns the
// checksum of the object, which has one if the upload began or ends with one. The parts then have
// checksums of the same algorithm.
func (u *upload) verify(in *s3.CompleteMultipartUploadInput, parts []part) (sum checksum, err error) {
	begun := u.object.Checksum
	if in.ChecksumType != "" && begun.Algorithm != "" && in.ChecksumType != begun.kind() {
		return sum, s3err.GetChecksumTypeMismatchOnMpErr(begun.kind())
	}
	for i, p := range in.MultipartUpload.Parts {
		for _, want := range checksumsIn(&p) {
			if err := u.ensureChecksum(&parts[i], want.Algorithm); err != nil {
				return sum, err
			}
			if parts[i].checksum != want {
				return sum, s3err.GetInvalidPartErr(u.id, *p.PartNumber, *p.ETag)
			}
		}
	}
	for _, want := range checksumsIn(in) {
		ofContent, ofSums, err := u.combine(parts, want.Algorithm)
		switch {
		case err != nil:
			return sum, err
		case want.Value == ofContent.Value:
			sum = ofContent
		case want.Value == ofSums.Value || want.Value+"-"+strconv.Itoa(len(parts)) == ofSums.Value:
			sum = ofSums
		default:
			return sum, s3err.GetChecksumBadDigestErr(want.name())
		}
	}
	if begun.Algorithm == "" {
		return sum, nil
	}
	ofContent, ofSums, err := u.combine(parts, begun.Algorithm)
	if begun.Composite {
		return ofSums, err
	}
	return ofContent, err
}

// combine returns the two kinds of checksum that an object of parts can have: a CRC of the content,
// and a checksum of the checksums of the parts. Some algorithms have only one of them.
func (u *upload) combine(parts []part, algorithm utils.HashType) (ofContent, ofSums checksum, err error) {
	sums, noSums := utils.NewCompositeChecksumReader(algorithm)
	for i := range parts {
		p := &parts[i]
		if err = u.ensureChecksum(p, algorithm); err == nil && noSums == nil {
			err = sums.Process(p.checksum.Value)
		}
		switch {
		case err != nil || !utils.IsChecksumComposable(p.checksum.name()):
		case i == 0:
			ofContent = p.checksum
		default:
			ofContent.Value, err = utils.AddCRCChecksum(ofContent.name(), ofContent.Value, p.checksum.Value, int64(p.Attr.Size))
		}
		if err != nil {
			return checksum{}, checksum{}, err
		}
	}
	if noSums == nil {
		ofSums = checksum{Algorithm: algorithm, Value: sums.Sum() + "-" + strconv.Itoa(len(parts)), Composite: true}
	}
	return ofContent, ofSums, nil
}

// ensureChecksum gives p a checksum of an algorithm. It reads the part unless that has one.
func (u *upload) ensureChecksum(p *part, algorithm utils.HashType) error {
	if p.checksum.Algorithm == algorithm {
		return nil
	}
	file, from, err := u.dataOf(p)
	if err == nil {
		p.checksum, err = u.checksumOf(file.Ino, from, p.Attr.Size, algorithm)
	}
	if err != nil {
		return err
	}
	now, err := u.FS.Getattr(u.life, p.Attr.Ino)
	if err == nil && now.Version != p.Attr.Version { // another request has moved the data
		err = errReplaced
	}
	return err
}
