package templates

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"reflect"
	"regexp"
	"regexp/syntax"
	"slices"
	"strconv"
	"strings"
	"sync"
	"text/template"
	"unicode/utf8"

	"github.com/fencekv/fencekv/internal/text/document"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// textFunctions returns the functions for text, with the names and arguments of consul-template. The
// text comes last, so that it can come from a pipeline. It can also be a number or null from JSON.
func textFunctions() template.FuncMap {
	patterns := patternCache{}
	return template.FuncMap{
		// The built-in functions of these names write a null as "<nil>" or "<no value>".
		"print": printer(fmt.Sprint), "println": printer(fmt.Sprintln),
		"html": printer(template.HTMLEscaper), "js": printer(template.JSEscaper), "urlquery": printer(template.URLQueryEscaper),
		"printf": printf,

		"default":    orDefault,
		"shellQuote": shellQuote,
		"toLower":    changeCase(strings.ToLower),
		"toUpper":    changeCase(strings.ToUpper),
		"toTitle":    func(v any) string { return wordStart().ReplaceAllStringFunc(textOf(v), strings.ToTitle) },
		"trimSpace":  func(v any) string { return strings.TrimSpace(textOf(v)) },
		"trim":       func(characters string, v any) string { return strings.Trim(textOf(v), characters) },
		"trimPrefix": func(prefix string, v any) string { return strings.TrimPrefix(textOf(v), prefix) },
		"trimSuffix": func(suffix string, v any) string { return strings.TrimSuffix(textOf(v), suffix) },
		"hasPrefix":  func(prefix string, v any) bool { return strings.HasPrefix(textOf(v), prefix) },
		"hasSuffix":  func(suffix string, v any) bool { return strings.HasSuffix(textOf(v), suffix) },
		"replaceAll": replaceAll,
		"regexMatch": patterns.match, "regexReplaceAll": patterns.replaceAll,
		"split": split, "join": join, "indent": indent,
		"contains": contains,
		"in":       func(whole, part any) (bool, error) { return contains(part, whole) },

		"base64Encode": func(v any) string { return base64.StdEncoding.EncodeToString([]byte(textOf(v))) },
		"base64Decode": func(v any) (string, error) {
			data, err := base64.StdEncoding.DecodeString(textOf(v))
			return string(data), err
		},
		"sha256Hex": func(v any) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(textOf(v)))) },
	}
}

// wordStart matches the first letter of a word, with the character before it.
var wordStart = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(^|[^\pL\pM\pN_'])\pL`)
})

// textOf returns v as a template prints it.
func textOf(v any) string {
	if v == nil {
		return ""
	}
	return fmt.Sprint(v)
}

// printer gives format the numbers of JSON as text, because it would put a space between two numbers.
func printer(format func(...any) string) func(...any) string {
	return func(args ...any) string { return format(printable[string](args)...) }
}

// printable replaces each null with an empty text, and each number of JSON with its spelling as an N.
func printable[N ~string](args []any) []any {
	for i, arg := range args {
		switch arg.(type) {
		case nil:
			args[i] = ""
		case json.Number, wholeNumber, spelledZero:
			args[i] = N(textOf(arg))
		}
	}
	return args
}

func printf(format string, args ...any) (string, error) {
	if err := checkFormat(format, args); err != nil {
		return "", err
	}
	return fmt.Sprintf(format, printable[formattedNumber](args)...), nil
}

// formattedNumber is a number from JSON. It keeps its spelling, except with the verbs for numbers.
type formattedNumber string

// Format implements fmt.Formatter.
func (n formattedNumber) Format(out fmt.State, verb rune) {
	var v any = string(n)
	if whole, ok := new(big.Int).SetString(string(n), 10); ok && strings.ContainsRune("bdoxX", verb) {
		v = whole
	} else if x, err := strconv.ParseFloat(string(n), 64); err == nil && strings.ContainsRune("eEfFgG", verb) {
		v = x
	}
	fmt.Fprintf(out, fmt.FormatString(out, verb), v)
}

// changeCase refuses a binary value, whose bytes change would replace.
func changeCase(change func(string) string) func(any) (string, error) {
	return func(v any) (string, error) {
		if !utf8.ValidString(textOf(v)) {
			return "", errBinary
		}
		return change(textOf(v)), nil
	}
}

// orDefault returns v, or other if v is null or an empty text. False and 0 are values like any other.
func orDefault(other, v any) any {
	if v == nil || v == "" {
		return other
	}
	return v
}

// shellQuote returns v as one word of sh.
func shellQuote(v any) (string, error) {
	text := textOf(v)
	if strings.ContainsRune(text, 0) {
		return "", errors.New("the value has a NUL byte, which a shell would drop")
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'", nil
}

// split ignores space around the text. An empty text has no parts.
func split(separator string, v any) ([]string, error) {
	switch text := strings.TrimSpace(textOf(v)); {
	case text == "":
		return []string{}, nil
	case strings.Count(text, separator) > textfile.MaxEntries:
		return nil, errTooLarge
	default:
		return strings.Split(text, separator), nil
	}
}

func replaceAll(old, with string, v any) (string, error) {
	text := textOf(v)
	if err := checkGrowth(len(text), strings.Count(text, old), len(with)-len(old)); err != nil {
		return "", err
	}
	return strings.ReplaceAll(text, old, with), nil
}

func join(separator string, list any) (string, error) {
	items, err := itemsOf(list)
	if err := cmp.Or(err, checkGrowth(sizeOf(items), len(items), len(separator))); err != nil {
		return "", err
	}
	return strings.Join(items, separator), nil
}

// contains reports whether a list has an item, or a text has a part.
func contains(part, whole any) (bool, error) {
	switch whole.(type) {
	case string, document.DateText:
		return strings.Contains(textOf(whole), textOf(part)), nil
	}
	items, err := itemsOf(whole)
	return slices.Contains(items, textOf(part)), err
}

// itemsOf returns the items of a list as text. The items of ls are the values of its keys.
func itemsOf(list any) (items []string, err error) {
	if list == nil {
		return nil, nil
	}
	r := reflect.ValueOf(list)
	if r.Kind() != reflect.Slice || isNumber(list) {
		return nil, errors.New("the value is not a list; make one with split or json")
	}
	for i := range r.Len() {
		item := r.Index(i).Interface()
		if k, isKey := item.(listed); isKey {
			item = k.Value()
		}
		items = append(items, textOf(item))
	}
	return items, nil
}

// indent puts spaces before each line that is not empty.
func indent(spaces int, v any) (string, error) {
	const most = 1000
	if spaces < 0 || spaces > most {
		return "", fmt.Errorf("the number of spaces must be from 0 to %d", most)
	}
	var b strings.Builder
	margin := strings.Repeat(" ", spaces)
	for line := range strings.Lines(textOf(v)) {
		if line != "\n" {
			b.WriteString(margin)
		}
		if b.WriteString(line); b.Len() > maxText {
			return "", errTooLarge
		}
	}
	return b.String(), nil
}

// patternCache holds compiled regular expressions, because templates use them in loops.
type patternCache map[string]*regexp.Regexp

func (c patternCache) compile(pattern string) (re *regexp.Regexp, err error) {
	if re = c[pattern]; re != nil {
		return re, nil
	}
	if len(c) >= 100 { // the patterns may come from keys
		clear(c)
	}
	c[pattern], err = regexp.Compile(pattern)
	if mistake, ok := errors.AsType[*syntax.Error](err); ok { // it quotes the pattern, which may come from a key
		err = fmt.Errorf("the pattern is not valid: %s", mistake.Code)
	}
	return c[pattern], err
}

func (c patternCache) match(pattern string, v any) (bool, error) {
	re, err := c.compile(pattern)
	return err == nil && re.MatchString(textOf(v)), err
}

func (c patternCache) replaceAll(pattern, with string, v any) (string, error) {
	re, err := c.compile(pattern)
	if err != nil {
		return "", err
	}
	text := textOf(v)
	groups := strings.Count(with, "$") // each stands for at most the whole match
	if (int64(len(text))+1)*int64(1+len(with)) > maxText {
		size := len(text)
		re.ReplaceAllStringFunc(text, func(match string) string {
			size = int(min(int64(size)+int64(len(with))+int64(groups-1)*int64(len(match)), 2*maxText))
			return ""
		})
		if size > maxText {
			return "", errTooLarge
		}
	}
	return re.ReplaceAllString(text, with), nil
}
