package fs

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"syscall"
	"testing"
)

func TestUnreadable_IsDamageOnlyIfTheMachineIsNotTheCause(t *testing.T) {
	for errno, remedy := range map[syscall.Errno]string{syscall.EACCES: "owner", syscall.EMFILE: "ulimit -n",
		syscall.ENFILE: "file-max",
		syscall.ENOMEM: "vm.max_map_count", syscall.EIO: "dmesg"} {
		cause := &os.PathError{Op: "open", Path: "000001.vlog", Err: errno}
		for _, err := range []error{cause, fmt.Errorf("while opening err: %v", cause)} {
			if got := Unreadable(err); errors.Is(got, ErrCorrupt) || !errors.Is(got, errno) ||
				!strings.Contains(got.Error(), remedy) {
				t.Errorf("%v has become: %v", err, got)
			}
		}
	}
	for _, err := range []error{io.ErrUnexpectedEOF, syscall.ENOENT, errors.New("checksum mismatch")} {
		if got := Unreadable(err); !errors.Is(got, ErrCorrupt) {
			t.Errorf("%v has become: %v", err, got)
		}
	}
}
