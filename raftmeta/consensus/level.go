package consensus

import (
	"bytes"
	"strconv"
)

// Each reply to a heartbeat says which feature level the server knows; see raftmeta/DESIGN.md,
// "Feature levels". It is in the field for the sender's id, which no version reads in replies.
// Nodes from before feature levels send their server id there. That never begins with identityMark.
const levelPrefix = identityMark + "level "

func levelReply(level uint64) []byte { return strconv.AppendUint([]byte(levelPrefix), level, 10) }

// parseLevel returns the level from the reply of a server, 0 if the server has sent none.
func parseLevel(id []byte) uint64 {
	number, ok := bytes.CutPrefix(id, []byte(levelPrefix))
	if !ok {
		return 0
	}
	level, err := strconv.ParseUint(string(number), 10, 64)
	if err != nil {
		return 0
	}
	return level
}
