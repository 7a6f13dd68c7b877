package rollout

import (
	"fmt"
	"regexp"
	"strings"
	"unicode"
)

// A key arrives under up to two names. Its capital name is what most programs expect: db/host is
// DB_HOST. Its exact name is the one that it has in a .env file: db__host.

var validVariable = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`)

// exactName returns the name of a key in a .env file, or an empty string if that is no valid name.
func exactName(key string) string {
	if name := strings.ReplaceAll(key, "/", "__"); validVariable.MatchString(name) {
		return name
	}
	return ""
}

// capitalName returns a key in capitals, with underscores for all but ASCII letters and digits.
func capitalName(key string) string {
	name := strings.Map(func(r rune) rune {
		if isLetterOrDigit(r) {
			return r
		}
		return '_'
	}, strings.ToUpper(key))
	if name[0] >= '0' && name[0] <= '9' {
		return "_" + name
	}
	return name
}

// hasUsableName reports whether something is left of each word of a key in the name of its variable.
func hasUsableName(key string) bool {
	for segment := range strings.SplitSeq(key, "/") {
		if strings.ContainsFunc(segment, unicode.IsLetter) && !strings.ContainsFunc(segment, isLetterOrDigit) {
			return false
		}
	}
	return strings.ContainsFunc(key, isLetterOrDigit) || exactName(key) != ""
}

func isLetterOrDigit(r rune) bool {
	return r >= 'A' && r <= 'Z' || r >= 'a' && r <= 'z' || r >= '0' && r <= '9'
}

// nameVariables returns the key of each variable. The keys are all under prefix, and in order.
func nameVariables(keys []string, prefix string) (map[string]string, error) {
	exact, keyOf := map[string]bool{}, map[string]string{}
	for _, key := range keys {
		exact[exactName(strings.TrimPrefix(key, prefix))] = true
	}
	for _, key := range keys {
		short := strings.TrimPrefix(key, prefix)
		if !hasUsableName(short) {
			return nil, fmt.Errorf("%s can't be a variable: its name would be %s, because only ASCII letters and digits stay; rename the key, or leave it out with --exclude", key, capitalName(short))
		}
		own := exactName(short)
		names := []string{own, capitalName(short)}
		// http_proxy and HTTP_PROXY are two variables, and so are A__B and A_B. But whoever writes
		// db/host beside DB_HOST means the same one twice.
		if own != "" && exact[names[1]] && (own == short || own == strings.ToUpper(own)) {
			names = names[:1]
		}
		for _, name := range names {
			if other, taken := keyOf[name]; taken && other != key {
				return nil, fmt.Errorf("%s and %s would both be the variable %s", other, key, name)
			}
			if name != "" {
				keyOf[name] = key
			}
		}
	}
	return keyOf, nil
}
