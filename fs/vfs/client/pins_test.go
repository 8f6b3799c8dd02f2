package client

import (
	"testing"
	"testing/synctest"

	"dfs/fs"
	"dfs/test/must"
)

func TestPinThatFails_LeavesNoUserAndIsNotReported(t *testing.T) {
	withClient(t, func(t *testing.T, c *Client, l *line) {
		l.fail("pin", fs.ErrUnavailable)
		if _, err := c.Hold(t.Context(), 7, false); err == nil || c.Pins.IsHeld(7) || c.Pins.IsReported(7) {
			t.Errorf("held: %t, reported: %t, after %v", c.Pins.IsHeld(7), c.Pins.IsReported(7), err)
		}
	})
}

func TestRenameAtTheLeader_ReportsThePinOfItsTargetFirst(t *testing.T) {
	withClient(t, func(t *testing.T, c *Client, _ *line) {
		ino := startWithFile(t, c).Ino
		synctest.Wait()
		c.Pins.HoldAgain(ino)
		rename := &fs.Rename{Parent: fs.RootIno, Name: "g", NewParent: fs.RootIno, NewName: "f"}
		must.Succeed(t, c.ReportPinOfRemoved(t.Context(), rename))
		if c.Pins.IsUnreported(ino) {
			t.Error("the leader would delete the open file")
		}
	})
}
