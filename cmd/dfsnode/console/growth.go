package console

import (
	"context"

	"dfs/cmd/internal/growth"
	"dfs/cmd/internal/manage"
)

// yearOfSpace is what "dfs growth" shows.
type yearOfSpace struct {
	Days        growth.History
	BytesPerDay float64
	FullInDays  uint32 // 0: the data does not grow
}

func (c *Console) yearOfSpace(context.Context) (yearOfSpace, error) {
	if c.cfg.Space == nil {
		return yearOfSpace{}, nil
	}
	days, err := manage.Decode[growth.History](c.cfg.Space())
	return yearOfSpace{days, days.BytesPerDay(), days.FullInDays()}, err
}
