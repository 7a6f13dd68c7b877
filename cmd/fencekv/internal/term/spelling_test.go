package term

import (
	"encoding/json"
	"os"
	"strings"
	"testing"
)

// If this fails, Persian text and joined emoji are printed as codes, or a joiner makes two names look alike.
// The console is tested with the same cases.
func TestSpelling(t *testing.T) {
	data, err := os.ReadFile("testdata/spelling.json")
	if err != nil {
		t.Fatal(err)
	}
	var cases []struct {
		Name  string `json:"name"`
		Text  string `json:"text"`
		Hides bool   `json:"hides"`
	}
	if err := json.Unmarshal(data, &cases); err != nil {
		t.Fatal(err)
	}
	for _, c := range cases {
		for _, printed := range []string{Printable(c.Text), ShortValue([]byte(c.Text))} {
			if escaped := !strings.Contains(printed, c.Text); escaped != c.Hides {
				t.Errorf("%s is printed as %s", c.Name, printed)
			}
		}
	}
}
