package wire

// The limits of a document. They count the keys with their names and values.
const (
	MaxDocumentKeys  = 100_000
	MaxDocumentBytes = 8 << 20
)
