package document

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"math/big"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/fencekv/fencekv/internal/text/lazy"
)

const typeJSON = "application/json"

// DateText is a date or time as it was written. In JSON it is a string.
type DateText string

// Key is a stored key.
type Key struct {
	Name        string // without the prefix of its tree
	Data        []byte
	ContentType string
	Kind        string // see the type Kind
}

// Value returns what the key is in a document: nil, a bool, a string, a json.Number, a DateText, or a []any or
// map[string]any of JSON. Bytes that are no text, not even by their charset, become a string in base64.
//
// The content type application/json decides first, then the kind. Without both, true, false and JSON's numbers
// of up to 64 bits mean that, and all else is a string. So is a value that is not what it claims to be.
func (k Key) Value() any {
	if k = k.InUTF8(); !utf8.Valid(k.Data) {
		return base64.StdEncoding.EncodeToString(k.Data)
	}
	text := string(k.Data)
	switch k.Type() {
	case JSON:
		var v any
		d := json.NewDecoder(bytes.NewReader(k.Data))
		if d.UseNumber(); json.Valid(k.Data) && d.Decode(&v) == nil {
			return v
		}
	case Number:
		if n, ok := ParseNumber(text); ok {
			return n
		}
	case Boolean:
		if strings.EqualFold(text, "true") || strings.EqualFold(text, "false") {
			return len(text) == len("true")
		}
	case Date:
		return DateText(text)
	}
	return text
}

// Type returns the type by which Value reads the key. It is never Unknown.
func (k Key) Type() Type {
	if k.HasJSONType() {
		return JSON
	}
	if kind := k.kind(); kind.Type != Unknown {
		return kind.Type
	}
	if k.ContentType != "" {
		return String
	}
	return guess(k.Data)
}

// HasJSONType reports whether the content type of the key is that of JSON.
func (k Key) HasJSONType() bool {
	media, _, _ := strings.Cut(k.ContentType, ";")
	return strings.EqualFold(strings.TrimSpace(media), typeJSON)
}

// kind returns the zero Kind for a text that it doesn't know.
func (k Key) kind() Kind {
	kind, _ := ParseKind(k.Kind)
	return kind
}

// guess leaves a long number a string. Programs would round it, and it is probably an ID. The log
// depends on its results, see Key.Replacing.
func guess(data []byte) Type {
	if string(data) == "true" || string(data) == "false" {
		return Boolean
	}
	if len(data) == 0 || data[0] > '9' || !jsonNumber().Match(data) { // most text is spared the pattern
		return String
	}
	text := string(data)
	_, err := strconv.ParseInt(text, 10, 64)
	if strings.ContainsAny(text, ".eE") {
		_, err = strconv.ParseFloat(text, 64)
	}
	if err != nil {
		return String
	}
	return Number
}

var (
	jsonNumber    = lazy.Regexp(`^-?(0|[1-9][0-9]*)(\.[0-9]+)?([eE][+-]?[0-9]+)?$`)
	betweenDigits = lazy.Regexp(`([0-9])_([0-9])`)
	fraction      = lazy.Regexp(`^([+-]?)0*([0-9]*)(\.[0-9]*)?([eE][+-]?[0-9]+)?$`)
)

// maxConverted limits the digits of a number in another base, because converting them takes quadratic time.
const maxConverted = 1000

// ParseNumber returns a number of YAML or TOML as JSON writes it, without rounding: 0x1f, 0644, 1_000, +.5.
// Infinity and NaN have no such form.
func ParseNumber(text string) (json.Number, bool) {
	if jsonNumber().MatchString(text) {
		return json.Number(text), true
	}
	if len(text) <= maxConverted {
		if n, ok := new(big.Int).SetString(text, 0); ok {
			return json.Number(n.String()), true
		}
	}
	text = betweenDigits().ReplaceAllString(betweenDigits().ReplaceAllString(text, "$1$2"), "$1$2") // matches overlap
	parts := fraction().FindStringSubmatch(text)
	if parts == nil || parts[3]+parts[4] == "" || !strings.ContainsAny(strings.TrimSuffix(text, parts[4]), "0123456789") {
		return "", false
	}
	sign, whole, decimals, exponent := strings.TrimPrefix(parts[1], "+"), parts[2], parts[3], parts[4]
	if whole == "" {
		whole = "0"
	}
	if decimals == "." {
		decimals = ".0"
	}
	return json.Number(sign + whole + decimals + exponent), true
}
