package document

import (
	"encoding/json"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/internal/text/lazy"
)

// looksLikeDate matches all dates and times of YAML and TOML. Stored marks depend on it.
var looksLikeDate = lazy.Regexp(`^([0-9]{4}-[0-9]{1,2}-[0-9]{1,2}|[0-9]{2}:[0-9]{2})`)

// MapUnclear returns v with the result of replace for each part that has a bit in Kind.Marks.
func MapUnclear(v any, replace func(part any, bit uint64) any) any {
	count := 0
	var walk func(v any) any
	walk = func(v any) any {
		switch v := v.(type) {
		case []any:
			list := make([]any, len(v))
			for i, item := range v {
				list[i] = walk(item)
			}
			return list
		case map[string]any:
			fields := make(map[string]any, len(v))
			for _, name := range slices.Sorted(maps.Keys(v)) {
				fields[name] = walk(v[name])
			}
			return fields
		}
		if !isUnclear(v) {
			return v
		}
		count++
		return replace(v, 1<<min(count-1, 63))
	}
	return walk(v)
}

// isUnclear reports whether JSON writes a scalar as a whole number, or as a string that looks like a date.
func isUnclear(v any) bool {
	switch v := v.(type) {
	case string:
		return looksLikeDate().MatchString(v)
	case json.Number:
		return !strings.ContainsAny(string(v), ".eE")
	case float64:
		return v == math.Trunc(v) && math.Abs(v) < 1e21 // larger ones get an exponent
	case nil, bool:
		return false
	}
	return true // an int64, or a date of a parser
}

// WithDates is like Value, but the dates inside a list are a DateText, too.
func (k *Key) WithDates() any {
	marks := k.kind().Marks
	if marks == 0 {
		return k.Value()
	}
	return MapUnclear(k.Value(), func(part any, bit uint64) any {
		if text, isText := part.(string); isText && marks&bit != 0 {
			return DateText(text)
		}
		return part
	})
}
