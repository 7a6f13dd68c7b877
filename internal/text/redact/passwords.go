package redact

import (
	"bytes"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// Span is the part value[Start:End] of a value.
type Span struct{ Start, End int }

// FindPasswords returns the parts of a key's value that look like passwords, in order. It is the rule for all keys
// that no schema marks:
//
//  1. Each value in a folder named secrets is one, and so is text under a name such as db_password.
//  2. Any other value can contain some: a private key, the password of a URL, or a setting with such a name.
func FindPasswords(key string, value []byte) []Span {
	switch {
	case len(value) == 0 || isSchema(key):
		return nil
	case InSecretFolder(key), isPassword(key, value):
		return []Span{{0, len(value)}}
	}
	return mergeSpans(slices.Concat(findPrivateKeys(value), findInURLs(value), findSettings(value)))
}

// FindInnerPasswords returns the passwords that a value contains, whatever its key is.
func FindInnerPasswords(value []byte) (passwords []string) {
	for _, span := range FindPasswords("", value) {
		passwords = append(passwords, string(value[span.Start:span.End]))
	}
	return passwords
}

// NamesPassword reports whether any text would be a password under a key.
func NamesPassword(key string) bool {
	return !isSchema(key) && (InSecretFolder(key) || isPassword(key, []byte("text")))
}

// InSecretFolder reports whether a key or prefix is under secrets/, at any level.
func InSecretFolder(key string) bool {
	return strings.Contains("/"+strings.ToLower(key), "/secrets/")
}

// isSchema spares the keys that only describe a password.
func isSchema(key string) bool { return strings.HasPrefix(key, "_schema/") }

// patterns are compiled on first use, because most programs that import this package need none.
var patterns = sync.OnceValue(func() (p struct{ name, hump, noText, privateKey, urlPassword, setting *regexp.Regexp }) {
	const (
		word      = `(pass(?:word|wd|phrase)s?)|(?:^|[^a-z]|db|api)(?:pass|pwd|pw)|secrets?|token|credentials?|authorization|app[-_.]?key|` + keyKinds + `[-_./]?keys?`
		qualifier = `[-_./]?(?:\d+|old|new|next|previous|current|primary|secondary|prod|production|staging|dev|test|ro|rw|base|base64|b64|hash|value)`
	)
	// The end of a name says what its value is, so password_file and max_tokens are none.
	p.name = regexp.MustCompile(`(?:` + word + `)(?:` + qualifier + `)*$|(?:passwords|api[-_]?keys)/[^/]+$`)
	p.hump = regexp.MustCompile(`([a-z])(P(?:ass|wd|w))`)
	p.noText = regexp.MustCompile(`(?i)^(?:true|false|yes|no|on|off|null|\[\]|\{\}|(-?\d[\d._]*))$`)
	p.privateKey = regexp.MustCompile(`(?s)-----BEGIN [A-Z0-9 ]*PRIVATE KEY[A-Z ]*-----.*?(?:-----END [A-Z0-9 ]*-----|$)|AGE-SECRET-KEY-1\w+|` +
		`LS0tLS1CRUdJTi(?:BQUklWQVRF|BSU0EgUFJJ|BFQyBQUklW|BPUEVOU1NI)[\w+/=]*`) // the same in base64
	p.urlPassword = regexp.MustCompile(`(?:://|^)[^\s:/@"']*:((?:[^\s/"@]*@)*[^\s/"@]+|[^\s"@\d/][^\s"@]*)@[\w\[]`)
	p.setting = regexp.MustCompile(`^(?:[:=]\s*(?:"((?:[^"\\\n]|\\.)*)"|'([^'\n]*)'|(\[[^\]]*\]?))|` +
		`=([^\s"][^\s&;"]*(?:(?:[&;][^\s&;"=]*)+(?m:$))?)|[:=][ \t]+[|>][-+]?((?:\n[ \t]+.*)+)|[:=][ \t]+([^\s{].*))`)
	return p
})

// keyKinds are the words that make a key a credential, unlike a sort key or a cache key.
const keyKinds = `(?:api|access|secret|private|signing|encryption|master|license|account|auth|shared|webhook|hmac|jwt)`

// nameHints are parts of all names of passwords. Looking for them is much faster than a pattern.
var nameHints = []string{"pass", "pw", "secret", "token", "credential", "authorization", "key"}

// isPassword reports whether a name announces a password, and its value can be one. A number is none, unless
// the name says password itself.
func isPassword(name string, value []byte) bool {
	name = patterns().hump.ReplaceAllString(name[max(0, len(name)-maxName):], "${1}_$2") // as in smtpPass
	found := patterns().name.FindStringSubmatch(strings.ToLower(name))
	if found == nil {
		return false
	}
	other := patterns().noText.FindSubmatch(bytes.TrimSpace(value))
	isNumber := other != nil && other[1] != nil
	return other == nil || isNumber && found[1] != ""
}

// maxName is how much of the end of a name counts.
const maxName = 48

func findPrivateKeys(value []byte) (spans []Span) {
	if !containsAny(value, "PRIVATE KEY", "AGE-SECRET-KEY", "LS0tLS1CRUdJTi") {
		return nil
	}
	for _, at := range patterns().privateKey.FindAllIndex(value, -1) {
		spans = append(spans, Span{at[0], at[1]})
	}
	return spans
}

// findInURLs also knows the form user:password@tcp(host), which has no scheme.
func findInURLs(value []byte) (spans []Span) {
	if !bytes.Contains(value, []byte("@")) || !containsAny(value, "://", "@tcp(", "@unix(") {
		return nil
	}
	for _, at := range patterns().urlPassword.FindAllSubmatchIndex(value, -1) {
		spans = append(spans, Span{at[2], at[3]})
	}
	return spans
}

// findSettings finds the passwords in JSON, a file of configuration, a connection string or a query.
func findSettings(value []byte) (spans []Span) {
	for at := 0; at < len(value); at++ {
		if value[at] != ':' && value[at] != '=' {
			continue
		}
		before := bytes.TrimRight(value[max(0, at-maxName):at], " \t\\\"'")
		name := before[bytes.LastIndexFunc(before, isOutsideName)+1:]
		if !containsAny(bytes.ToLower(name), nameHints...) || !isPassword(string(name), []byte("text")) {
			continue
		}
		if span, found := findSettingValue(value[at:]); found && isPassword(string(name), value[at:][span.Start:span.End]) {
			spans = append(spans, Span{at + span.Start, at + span.End})
			at += span.End - 1
		}
	}
	return spans
}

// findSettingValue returns the value after the colon or equals sign that text begins with.
func findSettingValue(text []byte) (Span, bool) {
	groups := patterns().setting.FindSubmatchIndex(text)
	for i := 2; i < len(groups); i += 2 {
		if groups[i] < groups[i+1] {
			return Span{groups[i], groups[i+1]}, true
		}
	}
	return Span{}, false
}

func isOutsideName(r rune) bool { return !inWord(r) && !strings.ContainsRune("_-.", r) }

func containsAny(text []byte, parts ...string) bool {
	return slices.ContainsFunc(parts, func(part string) bool { return bytes.Contains(text, []byte(part)) })
}

func mergeSpans(spans []Span) (merged []Span) {
	slices.SortFunc(spans, func(a, b Span) int { return a.Start - b.Start })
	for _, span := range spans {
		if last := len(merged) - 1; last >= 0 && span.Start <= merged[last].End {
			merged[last].End = max(merged[last].End, span.End)
		} else {
			merged = append(merged, span)
		}
	}
	return merged
}
