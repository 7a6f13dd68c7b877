package templates

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"math/big"
	"reflect"
	"strconv"
	"strings"
	"text/template"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"

	"github.com/fencekv/fencekv/internal/text/document"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// maxIndented limits the levels of indented output, whose size grows with the square of them.
const maxIndented = 100

var errBinary = errors.New("the value is binary, not UTF-8 text; use base64Encode")

// dataFunctions returns the functions that parse and write data. Each uses all of its input, or fails.
// No error quotes a value.
func dataFunctions() template.FuncMap {
	return template.FuncMap{
		"json": parseJSON, "parseJSON": parseJSON,
		"parseInt":   parseInt,
		"parseFloat": func(v any) (float64, error) { return withoutInput(strconv.ParseFloat(textOf(v), 64)) },
		"parseBool":  func(v any) (bool, error) { return withoutInput(strconv.ParseBool(textOf(v))) },

		"toJSON":       func(v any) (string, error) { return toJSON(v, "") },
		"toJSONPretty": func(v any) (string, error) { return toJSON(v, "  ") },
		"toYAML":       toYAML,
		"quote":        func(v any) (string, error) { return toJSON(textOf(v), "") },

		"add": arithmetic((*big.Int).Add), "subtract": arithmetic((*big.Int).Sub), "multiply": arithmetic((*big.Int).Mul),
	}
}

// parseJSON decodes one JSON value. Numbers keep their spelling. An empty text is null, because
// that is what key returns for a null.
func parseJSON(text string) (any, error) {
	if text == "" {
		return nil, nil
	}
	if !utf8.ValidString(text) {
		return nil, errBinary
	}
	// Unlike a decoder, this refuses text after the value. It also limits the depth.
	if why := textfile.WhyNotJSON([]byte(text)); why != "" {
		return nil, errors.New("the value is not JSON: " + why)
	}
	if len(text) > textfile.MaxEntries && strings.Count(text, ",")+strings.Count(text, "[")+strings.Count(text, "{") > textfile.MaxEntries {
		return nil, errTooLarge
	}
	// The syntax is right, so these are the only mistakes that the stricter decoder can find.
	_, err := jsontext.NewDecoder(bytes.NewBufferString(text)).ReadValue()
	if mistake, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		place := textfile.PlaceAt([]byte(text), int(mistake.ByteOffset))
		if errors.Is(err, jsontext.ErrDuplicateName) {
			return nil, fmt.Errorf("an object has a name twice (%s)", place)
		}
		return nil, fmt.Errorf(`the value has half a character, such as \ud800 alone (%s)`, place)
	}
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	var v any
	err = d.Decode(&v)
	return withNumbers(v), err
}

func parseInt(v any) (int64, error) {
	n, err := strconv.ParseInt(textOf(v), 10, 64)
	if err != nil {
		return 0, errors.New("the value is not a whole number of at most 64 bits")
	}
	return n, nil
}

// withoutInput passes on a result of strconv, whose errors quote the text.
func withoutInput[T any](v T, err error) (T, error) {
	if err != nil {
		err = fmt.Errorf("can't parse the value: %w", errors.Unwrap(err))
	}
	return v, err
}

// arithmetic returns a function for whole numbers. Its last argument is the first operand, so that
// 5 | subtract 2 is 3.
func arithmetic(operate func(result, a, b *big.Int) *big.Int) func(second, first any) (int64, error) {
	return func(second, first any) (int64, error) {
		a, err := parseInt(first)
		if err != nil {
			return 0, err
		}
		b, err := parseInt(second)
		if err != nil {
			return 0, err
		}
		return parseInt(operate(new(big.Int), big.NewInt(a), big.NewInt(b)))
	}
}

func toJSON(v any, indent string) (string, error) {
	v, err := plainData(v, indent != "", 0, func(v any) any { return v })
	if err != nil {
		return "", err
	}
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	e.SetIndent("", indent)
	err = e.Encode(v)
	return strings.TrimSuffix(b.String(), "\n"), err
}

func toYAML(v any) (string, error) {
	v, err := plainData(v, true, 0, yamlScalar)
	if err != nil {
		return "", err
	}
	var b bytes.Buffer
	err = writeYAML(&b, v)
	return strings.TrimSuffix(b.String(), "\n"), err
}

// yamlScalar returns a number or a date for the encoder. A date that YAML lacks, such as a time alone, is a string.
func yamlScalar(v any) any {
	text := textOf(v)
	if _, isDate := v.(document.DateText); isDate {
		var n yaml.Node
		if len(text) > 64 || yaml.Unmarshal([]byte(text), &n) != nil || len(n.Content) != 1 || n.Content[0].Tag != "!!timestamp" || n.Content[0].Value != text {
			return text
		}
	}
	return &yaml.Node{Kind: yaml.ScalarNode, Value: text}
}

func writeYAML(w io.Writer, v any) error {
	e := yaml.NewEncoder(w)
	e.SetIndent(2)
	return errors.Join(e.Encode(v), e.Close())
}

// plainData returns v as maps, slices and scalars, with the result of scalar for each number of JSON and date.
// It refuses binary text, which the encoders would change.
func plainData(v any, indented bool, depth int, scalar func(any) any) (_ any, err error) {
	if indented && depth > maxIndented {
		return nil, fmt.Errorf("the value has more than %d levels; use toJSON", maxIndented)
	}
	switch v := v.(type) {
	case json.Number, document.DateText:
		return scalar(v), nil
	case spelledZero:
		return scalar(v.number()), nil
	case string:
		if !utf8.ValidString(v) {
			return nil, errBinary
		}
	case listed:
		return plainData(map[string]any{"Key": v.Key, "Value": v.Value(), "Path": v.Path}, indented, depth, scalar)
	}
	switch r := reflect.ValueOf(v); r.Kind() {
	case reflect.Slice:
		list := make([]any, r.Len())
		for i := 0; i < len(list) && err == nil; i++ {
			list[i], err = plainData(r.Index(i).Interface(), indented, depth+1, scalar)
		}
		return list, err
	case reflect.Map:
		fields := make(map[string]any, r.Len())
		for each := r.MapRange(); err == nil && each.Next(); {
			fields[each.Key().String()], err = plainData(each.Value().Interface(), indented, depth+1, scalar)
		}
		return fields, err
	}
	return v, nil
}
