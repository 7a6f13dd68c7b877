package redact

import (
	"bytes"
	"slices"
	"strings"
)

// Span is the part value[Start:End] of a value.
type Span struct {
	Start, End int

	// ByLook says that only the look of the text makes it a credential. No name or syntax announces one.
	ByLook bool
}

// FindPasswords returns the parts of a key's value that seem to be credentials, in order. It is the rule for all keys
// that no schema marks:
//
//  1. Each value in a folder named secrets is one.
//  2. So is a value under a name such as db_password, unless it is plainly a setting. See names.go.
//  3. Any other value can announce some: a private key, the password of a URL, or a setting with such a name.
//     See settings.go.
//  4. A word that looks like a credential is one wherever it stands. See looks.go.
func FindPasswords(key string, value []byte) []Span {
	switch {
	case len(value) == 0 || isSchema(key):
		return nil
	case InSecretFolder(key), roleOf(key).hides(value):
		return []Span{{End: len(value)}}
	}
	return mergeSpans(append(findAnnounced(value), findByLook(key, value)...))
}

// FindPasswordsUnder is FindPasswords for a value that has several keys, as in a copy. It finds what any of them hides.
func FindPasswordsUnder(keys []string, value []byte) (spans []Span) {
	for _, key := range keys {
		spans = append(spans, FindPasswords(key, value)...)
	}
	return mergeSpans(spans)
}

// FindInnerPasswords returns the passwords that a value announces, whatever its key is.
func FindInnerPasswords(value []byte) (passwords []string) {
	for _, span := range mergeSpans(findAnnounced(value)) {
		passwords = append(passwords, string(value[span.Start:span.End]))
	}
	return passwords
}

// NamesPassword reports whether the name of a key announces a password, for those who don't know its value.
func NamesPassword(key string) bool {
	return !isSchema(key) && (InSecretFolder(key) || roleOf(key) >= credential)
}

// InSecretFolder reports whether a key or prefix is under secrets/, at any level.
func InSecretFolder(key string) bool {
	return strings.Contains("/"+strings.ToLower(key), "/secrets/")
}

// isSchema spares the keys that only describe a password.
func isSchema(key string) bool { return strings.HasPrefix(key, "_schema/") }

func containsAny(text []byte, parts ...string) bool {
	return slices.ContainsFunc(parts, func(part string) bool { return bytes.Contains(text, []byte(part)) })
}

func mergeSpans(spans []Span) (merged []Span) {
	slices.SortFunc(spans, func(a, b Span) int { return a.Start - b.Start })
	for _, span := range spans {
		last := len(merged) - 1
		if last < 0 || span.Start > merged[last].End {
			merged = append(merged, span)
			continue
		}
		merged[last].End = max(merged[last].End, span.End)
		merged[last].ByLook = merged[last].ByLook && span.ByLook
	}
	return merged
}
