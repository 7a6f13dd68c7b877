package treefile

import (
	"strings"
	"testing"
)

// If this fails, --document drops keys that Spring reads in that document, or adds those of another profile.
func TestDocumentsOfProperties(t *testing.T) {
	for between, want := range map[string]int{
		"#---":               2,
		"!--- ":              2,
		"# c\n\n#---":        2,
		"! c\n#---":          2,
		"#---\n#---":         2,
		"# c\n#---\n\n#---":  2,
		"# c\\\n\n#---":      2,
		"#---\n# c\n\n#---":  2,
		"# c\n#---":          1,
		"#---\n# c":          1,
		"#---\n\n! c":        1,
		"#---\n# c\n#---":    1,
		" #---":              1,
		"#----":              1,
		"list=x,\\\n#---":    1,
		"dir=x\\\\\n#---":    2,
		"list=x,\\\n\n#---":  2,
		"list=x,\\\n#\n#---": 2,
	} {
		text := "#---\na=1\n" + between + "\nb=2\n"
		if _, count := documentsOfProperties([]byte(text)); count != want {
			t.Errorf("%q has %d documents, want %d", text, count, want)
		}
		last, err := onlyDocument("f", []byte(text), want)
		if err != nil || !strings.HasSuffix(string(last), "\nb=2\n") {
			t.Errorf("the last document of %q is %q, %v", text, last, err)
		}
	}
}
