package manage

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"dfs/fs"
)

// Decode returns the content of a document, or the zero value if it does not exist.
func Decode[T any](d fs.Document, err error) (content T, _ error) {
	if err == nil && d.Content != "" && json.Unmarshal([]byte(d.Content), &content) != nil { // the error may quote a secret
		err = fmt.Errorf("the stored %s are unreadable; upgrade this program: %w", d.Name, fs.ErrCorrupt)
	}
	return content, err
}

// attemptsMax bounds how often Update starts again because of other writers.
const attemptsMax = 10

// Update lets change modify the content of a document, and stores it. It may call change several times.
func Update[T any](ctx context.Context, docs fs.Documents, name fs.DocumentName, change func(*T) error) error {
	for attempt := 1; ; attempt++ {
		d, err := docs.Document(ctx, name)
		content, err := Decode[T](d, err)
		if err == nil {
			err = change(&content)
		}
		if err != nil {
			return err
		}
		text, err := json.Marshal(content)
		if err != nil {
			return err
		}
		d.Content = fs.Secret(text)
		if err := docs.PutDocument(ctx, d); !errors.Is(err, fs.ErrStale) || attempt == attemptsMax {
			return err
		}
	}
}

// NeedsDocuments explains the error of a cluster that cannot store documents yet.
func NeedsDocuments(err error) error {
	if errors.Is(err, fs.ErrNotSupported) {
		return fmt.Errorf(`this needs feature level 18; upgrade all nodes, and see "dfs status": %w`, fs.ErrNotSupported)
	}
	return err
}
