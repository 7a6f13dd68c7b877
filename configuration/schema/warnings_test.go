package schema

import (
	"strings"
	"testing"
)

// If this fails, a generated schema causes false warnings, or a rule without effect causes none.
func TestKeywordWarnings(t *testing.T) {
	for schema, want := range map[string]string{
		`{"type":"string","note":"x","form":true,"render":"slider","hidden":{"path":"a"}}`: "",
		`{"type":["string","null"],"nullable":true}`:                                       "",
		`{"type":"string","nullable":false}`:                                               "",
		`{"type":"string","nullable":true}`:                                                `"/nullable" is not a keyword, so it has no effect. To allow null, add "null" to "type"`,
	} {
		document, _ := parseJSON([]byte(schema))
		if got := strings.Join(appendKeywordWarnings(nil, document, nil), "; "); got != want {
			t.Errorf("%s: got %q, want %q", schema, got, want)
		}
	}
}
