package setup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/internal/printable"
	"dfs/fs/textfile"
)

// mountOptions let the machine boot without its cluster. The mount then waits, because after a power cut the
// nodes may come much later.
const mountOptions = "_netdev,nofail,x-systemd.mount-timeout=infinity,connect_timeout=7d,tls_dir=" + tlsDir + ",allow_other"

// fstabEscapes are those of getmntent(3).
var fstabEscapes = strings.NewReplacer(" ", `\040`, "\t", `\011`, "\n", `\012`, `\`, `\134`)

func (m *machine) planMount() error {
	if m.mountPoint == "" {
		return nil
	}
	if !filepath.IsAbs(m.mountPoint) {
		return admin.UsageError("--mount %s: want an absolute path", m.mountPoint)
	}
	dir := filepath.Clean(m.mountPoint)
	if !exists("/dev/fuse") {
		return errors.New(`this machine cannot mount, because it has no /dev/fuse; run "modprobe fuse"`)
	}
	switch kind, err := typeInFstab(dir); {
	case err != nil:
		return err
	case kind == "":
		if err := checkEmpty(dir); err != nil {
			return fmt.Errorf("--mount: %w", err)
		}
		m.add("add a mount at "+dir+" to "+fstab, func(context.Context) error {
			if err := makeDir(dir); err != nil {
				return err
			}
			return appendLines(fstab, shortList(m.nodes)+" "+fstabEscapes.Replace(dir)+" dfs "+mountOptions+" 0 0\n")
		})
	case kind != "dfs":
		return fmt.Errorf("%s has a filesystem of type %s for %s; choose another directory with --mount", fstab, kind, dir)
	}
	if !m.services.hasSystemd {
		m.services.leave("mount " + printable.ShellWord(dir))
		return nil
	}
	m.add("mount "+dir, func(ctx context.Context) error {
		unit, err := exec.CommandContext(ctx, "systemd-escape", "--path", "--suffix=mount", dir).Output()
		if err != nil {
			return fmt.Errorf("systemd-escape: %w", err)
		}
		m.closing = append(m.closing, "The filesystem is mounted at "+dir+", also after a reboot.")
		if err := systemctl(ctx, "daemon-reload"); err != nil {
			return err
		}
		return systemctl(ctx, "start", "--", strings.TrimSpace(string(unit)))
	})
	return nil
}

// typeInFstab returns the type of the filesystem that belongs at a directory, or "".
func typeInFstab(dir string) (string, error) {
	table, err := textfile.Read(fstab)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return "", err
	}
	for line := range strings.Lines(string(table)) {
		f := strings.Fields(line)
		if len(f) > 2 && f[0][0] != '#' && filepath.Clean(f[1]) == fstabEscapes.Replace(dir) {
			return f[2], nil
		}
	}
	return "", nil
}
