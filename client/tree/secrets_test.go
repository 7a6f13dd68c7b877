package tree_test

import (
	"fmt"
	"strings"
	"testing"
)

// If this fails, the log of a pipeline has a password that its author forgot to put in quotes. Two
// secrets of the same shape must give the same message, so not even one character gets out.
func TestMistakesQuoteNoValue(t *testing.T) {
	shapes := []string{"S", "S S", "9S", "D", "0D", "0xD", "D.D.D", "D.DeD", "D-D-D", "-S", "ÜS", "SÜ", `S\ÜS`, `S\uS`, "S\\S\nS=\"", "S`\nS=S'"}
	for _, mark := range "!\"#$%&'()*+,-./:;<=>?@[\\]^_`{|}~\t" {
		shapes = append(shapes, string(mark)+"S", "S"+string(mark)+"S", string(mark)+"S"+string(mark)+"S")
	}
	shapes = append(shapes, "!!S", "!<S>", "!SÜ", `!S"S`)
	one, other := strings.NewReplacer("S", "qwxz", "D", "1234", "Ü", "ü"), strings.NewReplacer("S", "kjhg", "D", "7651", "Ü", "ж")
	for name, places := range map[string][]string{
		"f.yaml":       {"pw: %s\n", "pw: \"%s\"\n", "pw:\n  - %s\n", "pw: [%s]\n"},
		"f.json":       {`{"pw": %s}`, `{"pw": "%s"}`, `{"pw": [1, %s]}`},
		"f.toml":       {"pw = %s\n", "pw = \"%s\"\n", "pw = [%s]\n"},
		"f.env":        {"PW=%s\n", "PW=\"%s\"\n", "PW='%s'\n"},
		"f.properties": {"pw=%s\n"},
	} {
		for _, place := range places {
			for _, shape := range shapes {
				if strings.Contains(shape, "\n") && !strings.HasPrefix(place, `PW="`) {
					continue // the next line is no part of the value
				}
				file := fmt.Sprintf(place, one.Replace(shape))
				_, got := parseNamed(t, name, []byte(file))
				_, want := parseNamed(t, name, fmt.Appendf(nil, place, other.Replace(shape)))
				if fmt.Sprint(got) != fmt.Sprint(want) {
					t.Errorf("%q: %v", file, got)
				}
			}
		}
	}
}
