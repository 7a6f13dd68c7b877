package bind

import (
	"bytes"
	"cmp"
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/fencekv/fencekv/client/internal/rawjson"
)

func (f *fitter) fitDuration(value json.RawMessage, path string) json.RawMessage {
	if number, err := strconv.ParseInt(string(value), 10, 64); err == nil && meansOtherUnit(time.Duration(number)) {
		f.refusal = cmp.Or(f.refusal, fmt.Errorf("%s is a duration without a unit. Write one, as in 30s", path))
	}
	text, _ := rawjson.Text(value) // anything else leaves it empty
	duration, err := time.ParseDuration(string(text))
	if err != nil {
		return value
	}
	return strconv.AppendInt(nil, int64(duration), 10)
}

// meansOtherUnit reports whether a number probably counts seconds or milliseconds. Zero and negative numbers
// usually switch something off.
func meansOtherUnit(d time.Duration) bool {
	if d <= 0 || d >= time.Second {
		return false
	}
	isHoursInMilliseconds := d%time.Millisecond != 0 && (d*time.Millisecond)%time.Hour == 0
	return d < time.Millisecond || isHoursInMilliseconds
}

func toBoolean(value json.RawMessage) json.RawMessage {
	text, _ := textOf(value)
	switch strings.ToLower(strings.TrimSpace(text)) {
	case "true", "t", "1", "yes", "y", "on":
		return json.RawMessage("true")
	case "false", "f", "0", "no", "n", "off":
		return json.RawMessage("false")
	}
	return value
}

func (f *fitter) fitList(value json.RawMessage, t reflect.Type, path string) json.RawMessage {
	items, ok := itemsOf(value, t)
	if !ok {
		return value
	}
	for i := range items {
		item := &node{value: items[i]}
		f.fit([]*node{item}, t.Elem(), path+"[]")
		items[i] = item.appendJSON(nil)
	}
	return encode(items)
}

// itemsOf takes a list, its JSON as text, or text with commas.
func itemsOf(value json.RawMessage, t reflect.Type) (items []json.RawMessage, ok bool) {
	text, isText := textOf(value)
	text = strings.TrimSpace(text)
	switch {
	case !isText:
		err := json.Unmarshal(value, &items)
		return items, err == nil
	case t.Elem().Kind() == reflect.Uint8: // text is base64 there
	case strings.HasPrefix(text, "[") && strings.HasSuffix(text, "]"):
		ok = json.Unmarshal([]byte(text), &items) == nil
	case !isList(withoutPointers(t.Elem())):
		items, ok = splitAtCommas(text)
	}
	if t.Kind() == reflect.Array && t.Len() < len(items) { // encoding/json would cut it
		return nil, false
	}
	return items, ok
}

// splitAtCommas refuses an item in quotes, because they may be meant to protect a comma.
func splitAtCommas(text string) (items []json.RawMessage, ok bool) {
	if text == "" {
		return []json.RawMessage{}, true
	}
	for item := range strings.SplitSeq(strings.TrimSuffix(text, ","), ",") {
		item = strings.TrimSpace(item)
		if strings.IndexAny(item, `"'`) == 0 {
			return nil, false
		}
		items = append(items, appendString(nil, item))
	}
	return items, true
}

func isList(t reflect.Type) bool {
	hasItems := t.Kind() == reflect.Slice || t.Kind() == reflect.Array
	return hasItems && !implements[encoding.TextUnmarshaler](t)
}

// textOf returns the characters of a string, a number or a boolean.
func textOf(value json.RawMessage) (text string, ok bool) {
	if isNumberOrBoolean(value) {
		return string(value), true
	}
	characters, ok := rawjson.Text(value)
	return string(characters), ok
}

// quote turns a number or a boolean into a string with the same characters.
func quote(value json.RawMessage) json.RawMessage {
	if !isNumberOrBoolean(value) {
		return value
	}
	return appendString(nil, string(value))
}

// unquote is the inverse of quote.
func unquote(value json.RawMessage) json.RawMessage {
	if text, _ := rawjson.Text(value); isNumberOrBoolean(text) {
		return text
	}
	return value
}

func isNumberOrBoolean(text []byte) bool {
	return len(text) > 0 && strings.IndexByte("-0123456789tf", text[0]) >= 0 && json.Valid(text)
}

// appendString writes the same as encode, but is much faster for text that needs no escapes.
func appendString(to []byte, text string) []byte {
	for _, c := range []byte(text) {
		if c < ' ' || c > '~' || c == '"' || c == '\\' {
			return append(to, encode(text)...)
		}
	}
	return append(append(append(to, '"'), text...), '"')
}

// encode doesn't escape HTML, because a json.RawMessage of the program would show that.
func encode(value any) json.RawMessage {
	var out bytes.Buffer
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(value) // it comes from JSON
	return bytes.TrimSpace(out.Bytes())
}
