// Package documents makes random files of configuration, with every type and with odd names. The libraries of the
// formats write and read them, so the tests don't depend on fencekv's own parsers.
package documents

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/big"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/pelletier/go-toml/v2"
	"go.yaml.in/yaml/v3"
)

// Formats lists the formats that have types.
func Formats() []string { return []string{"yaml", "json", "toml"} }

// Random returns a file.
func Random(t testing.TB, random *rand.Rand, format string) []byte {
	t.Helper()
	encode := map[string]func(any) ([]byte, error){"yaml": yaml.Marshal, "json": json.Marshal, "toml": toml.Marshal}[format]
	text, err := encode(generator{random, format}.section(20, 3))
	if err != nil {
		t.Fatal(err)
	}
	return text
}

type generator struct {
	*rand.Rand
	format string
}

func pick[T any](g generator, from ...T) T { return from[g.IntN(len(from))] }

func (g generator) section(size, depth int) map[string]any {
	fields := map[string]any{}
	for i := range size {
		name := pick(g, "a", "on", "80", "$schema", "$ref", "$type", "$", "a b", "ü", "a.b", "<<x", "#", "null", "k: v", `"`)
		if g.IntN(3) == 0 { // its first part is unique, so that no two values get the same key
			name = fmt.Sprint("shop", i, pick(g, ".example/tier", "/$value", "/a/b"))
		}
		fields[name] = g.value(depth)
	}
	return fields
}

func (g generator) value(depth int) any {
	switch kind := g.IntN(4 + min(depth, 1)*3); {
	case kind == 0:
		return pick(g, "", "1.10", "true", "no", "null", "{}", "[1]", "007", "0x1f", "2024-02-29", "07:30:00", "a\nb\n", " x", "🙂")
	case kind == 1:
		return pick[any](g, true, false, 0, -7, 9007199254740993, 0.1, 2.0, 1.5e-9, 1e20, 1e300)
	case kind == 2 && g.format == "toml":
		day := toml.LocalDate{Year: 2024, Month: 2, Day: 29}
		return pick[any](g, day, toml.LocalTime{Hour: 7}, toml.LocalDateTime{LocalDate: day}, time.Unix(1e9, 0).UTC(), []any{})
	case kind == 2 && g.format == "json":
		return pick[any](g, nil, map[string]any{}, []any{}, json.Number("123456789012345678901234567890"), json.Number("0.10000000000000000001"))
	case kind == 2:
		return pick[any](g, nil, map[string]any{}, []any{}, time.Unix(1e9, 0).UTC())
	case kind == 3:
		return g.Int64()
	case kind == 4:
		return []any{g.value(depth - 1), g.value(0), g.value(0)}
	case kind == 5:
		return []any{g.section(2, depth-1), g.section(1, 0)}
	}
	return g.section(1+g.IntN(4), depth-1)
}

// Decode returns what the library of a format reads in a file.
func Decode(t testing.TB, format string, text []byte) (v any) {
	t.Helper()
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	decodeJSON := func(_ []byte, v any) error { return d.Decode(v) }
	if err := map[string]func([]byte, any) error{"yaml": yaml.Unmarshal, "json": decodeJSON, "toml": toml.Unmarshal}[format](text, &v); err != nil {
		t.Fatalf("%v in\n%s", err, text)
	}
	return v
}

// AsJSON returns v with the types of JSON, so that all readers can be compared. A number is its exact value.
func AsJSON(t testing.TB, v any) any {
	t.Helper()
	text, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return withExactNumbers(Decode(t, "json", text))
}

type exactNumber string

func withExactNumbers(v any) any {
	switch v := v.(type) {
	case json.Number:
		exact, _ := new(big.Rat).SetString(v.String())
		return exactNumber(exact.RatString())
	case []any:
		for i, item := range v {
			v[i] = withExactNumbers(item)
		}
	case map[string]any:
		for name, field := range v {
			v[name] = withExactNumbers(field)
		}
	}
	return v
}
