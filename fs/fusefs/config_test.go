package fusefs

import (
	"errors"
	"testing"
	"time"

	"dfs/fs"
	"dfs/fs/vfs"
)

func TestConfig_SetsDefaultsAndRefusesInvalidValues(t *testing.T) {
	t.Parallel()
	good := Config{Dir: "/x", FS: &vfs.FS{}}
	c, err := good.withDefaults()
	if err != nil || c.MaxWrite != 1<<20 || c.MaxBackground < 64 || c.Subtype != "dfs" || c.FsName != "dfs" ||
		c.CacheTimeout != 0 {
		t.Errorf("%+v, %v", c, err)
	}
	for what, change := range map[string]func(*Config){
		"no directory":   func(c *Config) { c.Dir = "" },
		"no filesystem":  func(c *Config) { c.FS = nil },
		"a negative age": func(c *Config) { c.CacheTimeout = -time.Second },
		"small writes":   func(c *Config) { c.MaxWrite = 100 },
		"background":     func(c *Config) { c.MaxBackground = 1 << 16 },
		"a list of type": func(c *Config) { c.Subtype = "a,b" },
	} {
		bad := good
		change(&bad)
		if _, err := bad.withDefaults(); !errors.Is(err, fs.ErrInvalid) {
			t.Errorf("%s: %v", what, err)
		}
	}
}
