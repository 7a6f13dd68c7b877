package wire

// WriteOnlyQuery asks which of at most 4,000 keys a schema marks as writeOnly. They need not exist.
type WriteOnlyQuery struct {
	Keys []string `json:"keys"`

	// ValueBase64 asks which earlier versions of the only key have this value, or a password that it
	// contains and the key has lost. It needs the rights to read and to write. WriteOnly.Passwords
	// then holds for the time after this value is written.
	ValueBase64 *[]byte `json:"valueBase64,omitempty"`
}

// WriteOnly answers a WriteOnlyQuery.
type WriteOnly struct {
	WriteOnly []string `json:"writeOnly"`           // the keys whose values should be masked
	Shown     []string `json:"shown,omitempty"`     // those that a schema marks with writeOnly: false
	Passwords []string `json:"passwords,omitempty"` // those without a mark whose name or kept values look like a password
	Versions  []uint64 `json:"versions,omitempty"`  // that have WriteOnlyQuery.ValueBase64, the newest first
	Read
}
