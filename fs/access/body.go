package access

import (
	"bytes"
	"crypto/md5"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"hash/adler32"
	"io"
	"net/http"
	"strings"

	"dfs/fs"
)

// ErrDigest says that a body is not the one that its sender has computed a checksum of.
var ErrDigest = errors.New("the body does not match its checksum")

// hashes are the algorithms of checksums, by their names in lower case and without a hyphen.
var hashes = map[string]func() hash.Hash{
	"md5": md5.New, "sha": sha1.New, "sha1": sha1.New, "sha256": sha256.New, "sha512": sha512.New,
	"adler32": func() hash.Hash { return adler32.New() },
}

// digestHeaders are the headers with checksums of a body. Each has items "ALGORITHM", separator,
// "VALUE".
var digestHeaders = []struct{ name, separator string }{
	{"Content-Md5", ""},     // RFC 1864; only a value
	{"Digest", "="},         // RFC 3230
	{"Content-Digest", "="}, // RFC 9530
	{"Repr-Digest", "="},
	{"Oc-Checksum", ":"}, // ownCloud; rclone sends it
}

// digest is a checksum that a body must have.
type digest struct {
	header string
	hash   hash.Hash
	want   []byte
}

// VerifiedBody returns a reader for the content of a file in an HTTP request. It fails with
// ErrDigest instead of io.EOF if a checksum in the headers is wrong. ErrInvalid: a header has no
// checksum that can be verified, or the body is compressed.
func VerifiedBody(h http.Header, body io.Reader) (io.Reader, error) {
	if coding := h.Get("Content-Encoding"); coding != "" && !strings.EqualFold(coding, "identity") {
		return nil, fmt.Errorf("Content-Encoding is not supported: "+
			"send the bytes that the file shall have, without this header: %w", fs.ErrInvalid)
	}
	v := &verifier{from: body}
	for _, header := range digestHeaders {
		if values := h.Values(header.name); len(values) > 0 {
			found, err := parseDigests(header.name, header.separator, strings.Join(values, ","))
			if err != nil {
				return nil, err
			}
			v.digests = append(v.digests, found...)
		}
	}
	return v, nil
}

// parseDigests returns the checksums in a header. It skips unknown algorithms if there is a known
// one.
func parseDigests(header, separator, text string) (found []digest, err error) {
	for _, item := range strings.FieldsFunc(text, func(c rune) bool { return c == ',' || c == ' ' }) {
		algorithm, value := "md5", item
		if separator != "" {
			algorithm, value, _ = strings.Cut(item, separator)
		}
		newHash := hashes[strings.ToLower(strings.ReplaceAll(algorithm, "-", ""))]
		if newHash == nil {
			continue
		}
		d := digest{header: header, hash: newHash()}
		value = strings.Trim(value, ":")
		if d.want, err = hex.DecodeString(value); err != nil || len(d.want) != d.hash.Size() {
			d.want, err = base64.StdEncoding.DecodeString(value)
		}
		if err != nil || len(d.want) != d.hash.Size() || len(found) == len(hashes) {
			return nil, fmt.Errorf("%s is malformed: %w", header, fs.ErrInvalid)
		}
		found = append(found, d)
	}
	if len(found) == 0 {
		return nil, fmt.Errorf("%s has no checksum that can be verified: "+
			"use SHA-256, SHA-512, SHA-1, MD5 or Adler-32: %w", header, fs.ErrInvalid)
	}
	return found, nil
}

type verifier struct {
	from    io.Reader
	digests []digest
}

func (v *verifier) Read(p []byte) (int, error) {
	n, err := v.from.Read(p)
	for _, d := range v.digests {
		d.hash.Write(p[:n])
		if err == io.EOF && !bytes.Equal(d.hash.Sum(nil), d.want) {
			return n, fmt.Errorf("%w in %s", ErrDigest, d.header)
		}
	}
	return n, err
}
