package config

import (
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"dfs/cluster/pki"
)

// tokenFileMax is how many bytes of a file with a token are read.
const tokenFileMax = 64 << 10

// ReadToken parses the value of --join-token: the token itself, or @FILE. Its errors never contain
// the token.
func ReadToken(value string) (pki.Token, error) {
	path, isFile := strings.CutPrefix(value, "@")
	if isFile {
		var err error
		if value, err = ReadSecret(path); err != nil {
			return pki.Token{}, fmt.Errorf("%w: --join-token: %v", ErrUsage, err)
		}
	}
	t, err := pki.ParseToken(value)
	if err != nil {
		return pki.Token{}, fmt.Errorf("%w: --join-token: %v", ErrUsage, err)
	}
	return t, nil
}

// ReadSecret returns the first line of a file that is neither empty nor a comment.
func ReadSecret(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close() // it was only read
	data, err := io.ReadAll(io.LimitReader(f, tokenFileMax))
	if err != nil {
		return "", err
	}
	if slices.Contains(data, 0) {
		return "", fmt.Errorf("%s is no plain text; save it as UTF-8", path)
	}
	for line := range strings.Lines(strings.TrimPrefix(string(data), "\ufeff")) {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
			return line, nil
		}
	}
	return "", fmt.Errorf("there is no token in %s", path)
}
