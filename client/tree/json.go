package tree

import (
	"bytes"
	"encoding/json"
	"slices"
)

// jsonType is the content type of the values that files hold as lists, nulls and empty objects.
const jsonType = "application/json"

// decodeJSON returns the list, null or empty object in v. It returns false if v is something else,
// if it is too deep to indent, or if addJSON would not write it in exactly this way.
func (v Value) decodeJSON() (decoded any, ok bool) {
	if v.ContentType != jsonType || isDeep(v.Data) {
		return nil, false
	}
	d := json.NewDecoder(bytes.NewReader(v.Data))
	d.UseNumber()
	if d.Decode(&decoded) != nil {
		return nil, false
	}
	switch inner := decoded.(type) {
	case nil, []any:
	case map[string]any:
		if len(inner) > 0 {
			return nil, false // it would be read as further keys
		}
	default:
		return nil, false
	}
	again, err := encodeJSON(decoded, "")
	return decoded, err == nil && bytes.Equal(again, append(slices.Clone(v.Data), '\n'))
}

// isDeep reports whether JSON has more than maxLevels levels.
func isDeep(data []byte) bool {
	depth, inString := 0, false
	for i := 0; i < len(data) && depth <= maxLevels; i++ {
		switch c := data[i]; {
		case c == '\\':
			i++
		case c == '"':
			inString = !inString
		case inString:
		case c == '[' || c == '{':
			depth++
		case c == ']' || c == '}':
			depth--
		}
	}
	return depth > maxLevels
}

// encodeJSON returns v with a newline at the end.
func encodeJSON(v any, indent string) ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	e.SetIndent("", indent)
	err := e.Encode(v)
	return b.Bytes(), err
}
