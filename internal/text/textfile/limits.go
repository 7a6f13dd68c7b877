package textfile

import (
	"fmt"
	"math"
)

// Limits for the structure of a file.
const (
	MaxDepth   = 1_000     // levels of sections and lists
	MaxEntries = 2_000_000 // names and list items
)

// Unlimited is a limit for bytes or entries that no file reaches. One more is still an int.
const Unlimited = math.MaxInt - 1

// TooDeep returns the error for a file with more than MaxDepth levels.
func TooDeep(name string, line int) *Error {
	return &Error{File: name, Line: line, Text: fmt.Sprintf("is nested more than %d levels deep, the limit for a file", MaxDepth)}
}

// TooMany returns the error for a file with more than MaxEntries entries.
func TooMany(name string) *Error {
	return &Error{File: name, Text: fmt.Sprintf("has more than %d keys and list items, the limit for a file", MaxEntries), Limit: MaxEntries}
}
