// Package textfile reads text that people have saved with any editor or shell. Programs on Windows
// begin a file with a byte order mark, end lines with CRLF, and may write UTF-16.
//
// It is for configuration, keys in PEM or hexadecimal digits, and tokens. It damages binary data.
package textfile

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"unicode/utf16"

	"github.com/dustin/go-humanize"

	"dfs/fs"
)

// SizeMax is the usual limit for a file, in bytes. A mistyped path may name a disk image, or /dev/zero.
const SizeMax = 1 << 20

// Read returns the content of a file, as Plain converts it. fs.ErrTooLarge: it has more than SizeMax.
func Read(path string) ([]byte, error) { return ReadUpTo(path, SizeMax) }

// ReadUpTo is Read with another limit, in bytes.
func ReadUpTo(path string, sizeMax int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close() // it was only read
	return ReadAll(f, path, sizeMax)
}

// ReadAll is ReadUpTo for an open file. Errors call it by name.
func ReadAll(r io.Reader, name string, sizeMax int64) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, sizeMax+1))
	if err != nil {
		return nil, err
	}
	if int64(len(data)) > sizeMax {
		return nil, fmt.Errorf("%s has more than %s, the limit for such a file; "+
			"check that it is the right file: %w", name, humanize.IBytes(uint64(sizeMax)), fs.ErrTooLarge)
	}
	return Plain(data), nil
}

// Plain returns text as UTF-8, with LF at the ends of lines and without byte order marks at their
// beginnings. A mark is in the middle of a file after "cat a.crt b.crt".
func Plain(text []byte) []byte {
	switch {
	case bytes.HasPrefix(text, []byte{0xff, 0xfe}):
		text = fromUTF16(text, binary.LittleEndian)
	case bytes.HasPrefix(text, []byte{0xfe, 0xff}):
		text = fromUTF16(text, binary.BigEndian)
	}
	var plain []byte
	for line := range bytes.Lines(text) {
		line = bytes.TrimLeft(line, "\ufeff")
		if start, ok := bytes.CutSuffix(line, []byte("\r\n")); ok {
			plain, line = append(plain, start...), []byte("\n")
		}
		plain = append(plain, line...)
	}
	return plain
}

// fromUTF16 returns text unchanged if it ends in the middle of a character, so that its parser
// refuses it.
func fromUTF16(text []byte, order binary.ByteOrder) []byte {
	if len(text)%2 != 0 {
		return text
	}
	units := make([]uint16, len(text)/2)
	for i := range units {
		units[i] = order.Uint16(text[2*i:])
	}
	return []byte(string(utf16.Decode(units)))
}
