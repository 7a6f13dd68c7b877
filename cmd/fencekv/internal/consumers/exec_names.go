package consumers

import (
	"fmt"
	"regexp"
	"strings"
	"unicode"
)

// A key arrives under up to two names. Its capital name is what most programs expect: db/host is
// DB_HOST. Its exact name is the one that it has in a .env file: db__host. That is only a
// second name, which gives way to any variable that exists.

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

// nameVariables returns the variables of keys by name, without their values. The keys are all under
// prefix, and in order.
func nameVariables(keys []string, prefix string) (map[string]variable, error) {
	sharing, exact := map[string]int{}, map[string]bool{}
	for _, key := range keys {
		short := strings.TrimPrefix(key, prefix)
		sharing[capitalName(short)]++
		exact[exactName(short)] = true
	}
	set := map[string]variable{}
	for _, key := range keys {
		short := strings.TrimPrefix(key, prefix)
		name, own := capitalName(short), exactName(short)
		switch {
		case !hasUsableName(short):
			return nil, fmt.Errorf("%s can't be a variable: its name would be %s, because only ASCII letters and digits stay; rename the key, or leave it out with --exclude", key, name)
		case sharing[name] > 1 && exact[name] && own != "" && (own == short || own == strings.ToUpper(own)):
			// http_proxy and HTTP_PROXY are two variables, and so are A__B and A_B. But whoever writes
			// db/host beside DB_HOST means the same one twice.
			name = own
		}
		if other, taken := set[name]; taken {
			return nil, fmt.Errorf("%s and %s would both be the variable %s", other.key, key, name)
		}
		set[name] = variable{key: key}
	}
	addSecondNames(set, keys, prefix)
	return set, nil
}

// addSecondNames adds the exact names that are still free. Of db/host and db__host, the key that is
// spelled like the name gets it.
func addSecondNames(set map[string]variable, keys []string, prefix string) {
	for _, key := range keys {
		short := strings.TrimPrefix(key, prefix)
		name := exactName(short)
		if other, taken := set[name]; name != "" && (!taken || other.second && name == short) {
			set[name] = variable{key: key, second: true}
		}
	}
}
