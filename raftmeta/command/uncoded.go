package command

// IndexUncoded begins or continues to build the index of the blobs that may get an erasure code.
type IndexUncoded struct {
	BytesMin int // shorter blobs need no key; a lower value than before starts the work again
	Blobs    int // how many blobs to visit
}

func (*IndexUncoded) isCommand() {}
