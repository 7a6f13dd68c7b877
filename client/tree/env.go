package tree

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"
)

// envSlash stands for a slash in a name.
const envSlash = "__"

// envSegment matches the parts of a key that can be written to .env and read back unchanged.
var envSegment = regexp.MustCompile(`^[A-Za-z0-9]+(_[A-Za-z0-9]+)*$`)

// envUnquoted matches values that need no quotes.
var envUnquoted = regexp.MustCompile(`^[A-Za-z0-9_./:@,+-]*$`)

var envEscaper = strings.NewReplacer("\\", `\\`, `"`, `\"`, "$", `\$`, "`", "\\`", "\n", `\n`, "\r", `\r`, "\t", `\t`)

func envQuote(s string) string {
	if envUnquoted.MatchString(s) {
		return s
	}
	return `"` + envEscaper.Replace(s) + `"`
}

func writeEnv(t Tree) ([]byte, error) {
	var b bytes.Buffer
	for _, key := range t.Keys() {
		v := t[key]
		segments := strings.Split(key, "/")
		for _, s := range segments {
			if !envSegment.MatchString(s) {
				return nil, fmt.Errorf("%s cannot be a name in .env: its parts must consist of letters, digits and single underscores; use another format", key)
			}
		}
		name := strings.Join(segments, envSlash)
		switch {
		case name[0] >= '0' && name[0] <= '9':
			return nil, fmt.Errorf("%s cannot be a name in .env because it begins with a digit; use another format", key)
		case v.ContentType != "":
			return nil, fmt.Errorf("%s has the content type %s, but .env can only hold plain text, no lists and no types; use another format", key, v.ContentType)
		case !utf8.Valid(v.Data):
			return nil, fmt.Errorf("%s is binary, but .env can only hold text; use another format", key)
		}
		fmt.Fprintf(&b, "%s=%s\n", name, envQuote(string(v.Data)))
	}
	return b.Bytes(), nil
}
