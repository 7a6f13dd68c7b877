package wire

import (
	"net/url"
	"strings"
)

// Page sizes of lists.
const (
	DefaultPage = 100
	MaxPage     = 1000
)

// MaxRequestIDBytes limits a request ID.
const MaxRequestIDBytes = 128

// KeyPath escapes a key or resource for a URL path. It keeps the slashes.
func KeyPath(key string) string {
	segments := strings.Split(key, "/")
	for i, s := range segments {
		segments[i] = url.PathEscape(s)
	}
	return strings.Join(segments, "/")
}

// LocksFor names the locks that a caller can take to write a key or prefix: its own lock, or
// that of the prefix above it.
func LocksFor(resource string) string {
	if slash := strings.LastIndexByte(strings.TrimSuffix(resource, "/"), '/'); slash > 0 {
		return resource + " or " + resource[:slash+1]
	}
	return resource
}
