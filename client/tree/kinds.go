package tree

import (
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/pelletier/go-toml/v2"
	"go.yaml.in/yaml/v4"

	"github.com/fencekv/fencekv/internal/text/document"
	"github.com/fencekv/fencekv/internal/text/lazy"
)

// Kinds has what a file says about the keys of a Tree besides their values: whether one is a string, a
// number, a boolean or a date, and which slashes are part of a name. The texts are those of
// client.Op.WithKind and client.TreeKey.Kind. Only YAML, JSON and TOML have kinds.
type Kinds map[string]string

// kindAt returns k for the value at the end of names. Below maxLevels, a slash in a name is what Write
// makes of a level.
func kindAt(names []string, k document.Kind) string {
	if len(names) >= maxLevels {
		names = slices.Concat(names[:maxLevels-1], strings.Split(strings.Join(names[maxLevels-1:], "/"), "/"))
	}
	k.Joined = document.Joined(names)
	return k.String()
}

// yamlNumber matches the numbers that JSON lacks, and on which YAML 1.1 and 1.2 agree.
var yamlNumber = lazy.Regexp(`^(\+(0|[1-9][0-9]*)|0x[0-9a-fA-F]+|[-+]?((0|[1-9][0-9]*)\.[0-9]*|\.[0-9]+)([eE][-+]?[0-9]+)?|[-+]?\.(inf|Inf|INF)|\.(nan|NaN|NAN))$`)

// yamlType returns the type of a scalar. It is unknown where programs disagree, as on no and 010.
func yamlType(n *yaml.Node) document.Type {
	switch {
	case n.Style != 0:
	case n.Tag == boolTag:
		return document.Boolean
	case n.Tag == dateTag:
		return document.Date
	case jsonNumber().MatchString(n.Value) || yamlNumber().MatchString(n.Value):
		return document.Number
	case n.Tag == intTag || n.Tag == floatTag || slices.Contains(reservedWords, strings.ToLower(n.Value)):
		return document.Unknown
	}
	return document.String
}

// typeOf returns the type of a scalar that a parser has decoded.
func typeOf(v any) document.Type {
	switch v.(type) {
	case string:
		return document.String
	case json.Number, int64, float64:
		return document.Number
	case bool:
		return document.Boolean
	case document.DateText, time.Time, toml.LocalDate, toml.LocalTime, toml.LocalDateTime:
		return document.Date
	}
	return document.Unknown
}

// marksOf returns document.Kind.Marks for a list. A bit that stands for several parts is set only if it is
// true of all.
func marksOf(v any) uint64 {
	var marked, plain uint64
	document.MapUnclear(v, func(part any, bit uint64) any {
		if _, isFloat := part.(float64); isFloat || typeOf(part) == document.Date {
			marked |= bit
		} else {
			plain |= bit
		}
		return nil
	})
	return marked &^ plain
}
