package tree

import (
	"bytes"
	"encoding/json"
	"strings"
	"unicode/utf8"

	"github.com/pelletier/go-toml/v2"
	"go.yaml.in/yaml/v4"

	"github.com/fencekv/fencekv/internal/text/document"
)

// WriteDocument returns the document that t stands for, with the types and names that kinds has. It guesses
// the type of a key without a kind. A null or an empty object gives way to keys under it.
//
// Parse reads the same keys back. So a value that no file can give is an object with $value or $base64, as in
// Write, and a name keeps its second dollar sign where it would have another meaning without it.
func WriteDocument(t Tree, kinds Kinds, f Format) ([]byte, error) {
	if f != YAML && f != JSON && f != TOML {
		return Write(t, f)
	}
	keys := make([]document.Key, 0, len(t))
	for name, v := range t {
		keys = append(keys, document.Key{Name: name, Data: v.Data, ContentType: v.ContentType, Kind: kinds[name]})
	}
	top := object{}
	documentWriter{f, t}.addSection(top, "", "", document.Arrange(keys), 1)
	return f.writeObject(top)
}

// documentWriter writes the document of a tree in a format.
type documentWriter struct {
	format Format
	tree   Tree
}

// addSection adds the fields of a section to a level of the file. Their keys begin with prefix, and their names
// with path.
func (w documentWriter) addSection(level object, prefix, path string, section *document.Node, depth int) {
	for name, n := range section.Fields {
		written := path + escapeName(name)
		if _, isValue := w.tree[strings.TrimSuffix(prefix, "/")]; name == fieldType && !isValue {
			written = path + name // there is no $value whose content type it could be
		}
		switch {
		case n.Key != nil:
			level[written] = w.format.encodeKey(*n.Key)
		case depth == maxLevels:
			w.addSection(level, prefix+name+"/", written+"/", n, depth)
		default:
			inner := object{}
			level[written] = inner
			w.addSection(inner, prefix+name+"/", "", n, depth+1)
		}
	}
}

// escapeName is the inverse of joinKey, with as few dollar signs as possible.
func escapeName(name string) string {
	if isValueField(name) || strings.HasPrefix(name, "$$") {
		name = "$" + name
	}
	return strings.ReplaceAll(name, "/$$", "/$$$")
}

func (f Format) encodeKey(k document.Key) any {
	v := Value{Data: k.Data, ContentType: k.ContentType}
	if decoded, exact := v.decodeJSON(); exact {
		kind, _ := document.ParseKind(k.Kind)
		if f != TOML {
			return f.withMarks(decoded, kind.Marks)
		}
		for _, marks := range []uint64{kind.Marks, 0} {
			if list, fits := tomlLiterals(f.withMarks(decoded, marks)); fits && readsBack(list, k.Data) {
				return list
			}
		}
	}
	if k.ContentType != "" || !utf8.Valid(k.Data) {
		return encodeBytes(v)
	}
	text := string(k.Data)
	if k.Type() == document.JSON && staysOneValue(k.Value()) { // a schema has read the text as JSON
		if f != TOML {
			return k.Value()
		}
		if value, fits := tomlLiterals(k.Value()); fits {
			return value
		}
	}
	if k.Type() == document.String || k.Type() == document.JSON {
		return text
	}
	if f.typeOfBare(text) == k.Type() {
		return literal(text)
	}
	switch value := k.Value().(type) { // the format has another spelling, or none
	case bool:
		return value
	case json.Number:
		if f.typeOfBare(string(value)) == document.Number {
			return literal(value)
		}
	}
	return text
}

// staysOneValue reports whether decoded JSON in a file gives one key with such JSON again. An object would give a
// key for each field, and a string would lose its quotes.
func staysOneValue(decoded any) bool {
	fields, _ := decoded.(map[string]any)
	_, isString := decoded.(string)
	return len(fields) == 0 && !isString
}

// withMarks returns a list with the dates and floats that its JSON has lost, as far as f has them.
func (f Format) withMarks(list any, marks uint64) any {
	if marks == 0 {
		return list
	}
	return document.MapUnclear(list, func(part any, bit uint64) any {
		text, isText := part.(string)
		number, isNumber := part.(json.Number)
		switch {
		case marks&bit == 0:
		case isText && f.typeOfBare(text) == document.Date:
			return literal(text)
		case isNumber && f == TOML: // the others would read other bytes back
			return literal(number + ".0")
		}
		return part
	})
}

// typeOfBare returns the type that f reads in text without quotes.
func (f Format) typeOfBare(text string) document.Type {
	switch {
	case text == "true" || text == "false":
		return document.Boolean
	case f != TOML && jsonNumber().MatchString(text):
		return document.Number
	case text != strings.TrimSpace(text) || strings.Trim(text, bareCharacters) != "":
	case f == YAML:
		var n yaml.Node
		if yaml.Unmarshal([]byte(text), &n) == nil && len(n.Content) == 1 && n.Content[0].Value == text {
			return yamlType(n.Content[0])
		}
	case f == TOML:
		var pair struct{ V any }
		if toml.Unmarshal([]byte("V="+text), &pair) == nil {
			return typeOf(pair.V)
		}
	}
	return document.Unknown
}

// bareCharacters are all that numbers, booleans and dates consist of. No comment or list can be made of them.
const bareCharacters = "0123456789+-_.: abcdefABCDEFiIlLnNorRsStTuUxzZ"

// tomlLiterals returns decoded JSON for the encoder of TOML, and false if it has a null.
func tomlLiterals(v any) (_ any, fits bool) {
	fits = v != nil
	switch v := v.(type) {
	case json.Number:
		return literal(v), true
	case []any:
		list := make([]any, len(v))
		for i := 0; i < len(v) && fits; i++ {
			list[i], fits = tomlLiterals(v[i])
		}
		return list, fits
	case map[string]any:
		fields := make(map[string]any, len(v))
		for name, field := range v {
			if fields[name], fits = tomlLiterals(field); !fits {
				break
			}
		}
		return fields, fits
	}
	return v, fits
}

// readsBack reports whether TOML with this list gives data again. It would lose the 0 of 1.50, for example.
func readsBack(list any, data []byte) bool {
	text, err := writeTOML(object{"v": list})
	if err != nil {
		return false
	}
	t, err := Reader{Large: true}.Parse("", TOML, text)
	return err == nil && bytes.Equal(t["v"].Data, data)
}
