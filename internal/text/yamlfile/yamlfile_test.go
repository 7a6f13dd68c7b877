package yamlfile

import (
	"encoding/json"
	"testing"
)

// If this fails, settings or access rules that a program has written as JSON are refused.
func TestJSONIsYAML(t *testing.T) {
	for _, quoted := range []string{`"\ud83d\ude80"`, `"\\ud83d\\ude80"`, `"\\\uD83D\uDE80"`, "\"\u2028\x7f\u0085\"", `"a\/b"`} {
		var want string
		if err := json.Unmarshal([]byte(quoted), &want); err != nil {
			t.Fatal(err)
		}
		if top, err := ParseOne("f", []byte(`{"a": `+quoted+"}")); err != nil {
			t.Errorf("%s: %v", quoted, err)
		} else if got := top.Content[1].Value; got != want {
			t.Errorf("%s is %q, want %q", quoted, got, want)
		}
	}
}
