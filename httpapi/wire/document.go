package wire

// RouteDocument, with a prefix after it, returns the keys under that as one typed JSON document.
const RouteDocument = "/v1/document/"

// The limits of a document. They count the keys with their names and values.
const (
	MaxDocumentKeys  = 100_000
	MaxDocumentBytes = 8 << 20
)
