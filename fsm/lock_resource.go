package fsm

import (
	"iter"
	"strings"
	"unicode/utf8"
)

// A resource is what a lock is on: a key such as app/db/host, or a prefix such as app/db/,
// which stands for everything under it.

// KeyProblem says what is wrong with a key. It returns "" for a valid one: 1 to MaxKeyBytes
// bytes of UTF-8 without control characters and without a slash at the end. Segments between
// slashes must not be empty, "." or "..", because HTTP libraries and proxies rewrite such
// paths, and the request would reach another key.
func KeyProblem(key string) string {
	if isPrefix(key) {
		return "ends in a slash, which only a prefix does"
	}
	return ResourceProblem(key)
}

// ResourceProblem says what is wrong with a resource, or returns "". A resource is a key, or a
// key followed by one slash.
func ResourceProblem(resource string) string {
	switch {
	case resource == "":
		return "is empty"
	case len(resource) > MaxKeyBytes:
		return "is longer than 512 bytes"
	case !utf8.ValidString(resource):
		return "is not valid UTF-8"
	case strings.ContainsFunc(resource, isControl):
		return "contains a control character"
	}
	for segment := range strings.SplitSeq(strings.TrimSuffix(resource, "/"), "/") {
		if segment == "" || segment == "." || segment == ".." {
			return `has an empty, "." or ".." segment`
		}
	}
	return ""
}

func isControl(r rune) bool { return r < 0x20 || r >= 0x7f && r < 0xa0 }

// isPrefix reports whether resource is a prefix and not a key.
func isPrefix(resource string) bool { return strings.HasSuffix(resource, "/") }

// Covers reports whether a lock on resource a is also one on b: a is b itself, or a prefix of it.
func Covers(a, b string) bool {
	return a == b || isPrefix(a) && strings.HasPrefix(b, a)
}

// covering yields the resources that cover resource, the shortest first. For app/db/host these
// are app/, app/db/ and app/db/host.
func covering(resource string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for i := range len(resource) - 1 {
			if resource[i] == '/' && !yield(resource[:i+1]) {
				return
			}
		}
		yield(resource)
	}
}
