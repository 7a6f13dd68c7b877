// Package briefid defines how a request ID declares that the store may forget it early. Its sender retries
// only for seconds, and sends a Request-Base.
//
// The declaration is a reserved prefix and no header, because it must stay with the ID. A person who copies
// the ID from an error message and sends it again must be refused once the record is gone.
package briefid

import "strings"

// The prefix leaves an ID its form, which programs may have stored: hexadecimal digits, or a UUID.
const (
	prefix     = "fe9ceb41ef"
	uuidPrefix = "fe9ceb41-ef"
)

// From returns a brief ID of the same length, given 32 random hexadecimal digits.
func From(random string) string { return prefix + random[len(prefix):] }

// Is reports whether id is brief.
func Is(id string) bool { return strings.HasPrefix(id, prefix) || strings.HasPrefix(id, uuidPrefix) }
