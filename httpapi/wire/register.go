package wire

import (
	"crypto/sha256"
	"fmt"
	"strings"
)

// RegisteredKey returns the key under which every client registers a value. That is name, unless it ends
// in a slash. Then the value completes it, or its hash if it doesn't look like an address.
func RegisteredKey(name string, value []byte) string {
	const plain = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789.:_-[]"
	switch text := string(value); {
	case !strings.HasSuffix(name, "/"):
		return name
	case text != "" && len(text) <= 128 && strings.Trim(text, plain) == "" && text != "." && text != "..":
		return name + text
	}
	sum := sha256.Sum256(value)
	return fmt.Sprintf("%s%x", name, sum[:8])
}
