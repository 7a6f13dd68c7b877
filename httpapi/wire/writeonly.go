package wire

// WriteOnlyQuery asks which of at most 4,000 keys a schema marks as writeOnly. They need not exist.
type WriteOnlyQuery struct {
	Keys []string `json:"keys"`
}

// WriteOnly answers a WriteOnlyQuery.
type WriteOnly struct {
	WriteOnly []string `json:"writeOnly"` // the keys whose values should be masked
	Read
}
