package chaos

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"dfs/test/must"
)

// A local directory stands for the mount.
func TestCheck_FindsWhatIsLostOrWrong(t *testing.T) {
	t.Parallel()
	mount := t.TempDir()
	c := startCrew(t, mount, filepath.Join(t.TempDir(), "r1"), 0)
	victim, first := "", 0
	must.Eventually(t, waitMax, func() error {
		for file, p := range c.read().files {
			if strings.Contains(file, "appended") && p.acked > 0 {
				victim, first = filepath.Join(mount, file), len(record(file, 0))
				return nil
			}
		}
		return errors.New("no file has two acknowledged records yet")
	})
	c.stop()
	if found := c.check(mount); found.Lost != 0 || len(found.Wrong) != 0 {
		t.Errorf("intact files: %+v", found)
	}
	data, err := os.ReadFile(victim)
	if err != nil {
		t.Fatal(err)
	}
	intact := string(data)
	for name, content := range map[string]string{
		"empty": "", "without its end": intact[:5], "with a flipped bit": intact[:10] + "\x00" + intact[11:],
		"with something behind its end": intact + "more", "without its beginning": intact[1:],
		"without its first record": intact[first:],
	} {
		if err := os.WriteFile(victim, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		if found, err := check(mount, c.notes); err != nil || len(found.Wrong) == 0 {
			t.Errorf("a file %s was not found: %v", name, err)
		}
	}
	if err := os.Remove(victim); err != nil {
		t.Fatal(err)
	}
	if found, err := check(mount, c.notes); err != nil || len(found.Wrong) != 1 {
		t.Errorf("a file is missing: %+v, %v", found, err)
	}
}
