package cache

import (
	"time"

	"dfs/fs"
)

const (
	// creditPerUse is for how many further inodes the mount may guess when a program has used one.
	creditPerUse = 8
	// advancesMax bounds, in inodes, what a streak may guess without any use.
	advancesMax = 512
	// streakGap is the pause that ends a streak.
	streakGap = 2 * time.Second
)

// credit says how many inodes the mount may ask for by a guess. It belongs to a streak: a series of
// calls to the leader and of used guesses without a pause. See DESIGN.md, "Guesses".
type credit struct {
	balance  int           // at most fs.GuessMax
	advanced int           // how much of advancesMax the streak has got
	last     time.Duration // the latest event of the streak, by Boottime
}

// touch continues the streak. It returns false if it has begun a new one instead.
func (c *credit) touch(now time.Duration) bool {
	continued := now-c.last < streakGap
	if c.last = now; !continued {
		*c = credit{last: now}
	}
	return continued
}

// advance adds credit for a call that fits the pattern, so that there can be a first guess.
func (c *credit) advance(inodes int) {
	if c.advanced < advancesMax {
		c.advanced += inodes
		c.balance = min(c.balance+inodes, fs.GuessMax)
	}
}

// earn adds credit for guessed inodes that a program has used.
func (c *credit) earn(inodes int) { c.balance = min(c.balance+creditPerUse*inodes, fs.GuessMax) }

// spend returns the whole balance. It is gone also if the guess brings less.
func (c *credit) spend() (inodes int) {
	inodes, c.balance = c.balance, 0
	return inodes
}
