package document

import (
	"bytes"
	"encoding/json"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/fencekv/fencekv/internal/text/lazy"
)

// The store applies the rule in this file to its log from level 4 on. So its results must never change, or a
// node would replay an old log differently.

// Replacing returns k, which was written without a kind, as it is stored in place of old:
//
//  1. If the kind of old has no type, only its names stay. A guess doesn't bind later writes. But if a number or
//     boolean is guessed for both texts, a content type that states no type is dropped. It would make a string.
//  2. If the content type of k states a type, the key gets that.
//  3. Otherwise the key keeps its type if the text fits. Unless it is a string, it also keeps its content type.
func (k Key) Replacing(old Key) Key {
	was := old.kind()
	kind := Kind{Type: statedBy(k.ContentType)}
	switch {
	case was.Type == Unknown:
		if kind.Type == Unknown && k.hasGuessOf(old) {
			k.ContentType = ""
		}
		kind.Type = Unknown
	case kind.Type == Unknown && (bytes.Equal(k.Data, old.Data) || fits(old.Type(), k.Data)):
		if kind.Type = old.Type(); kind.Type != String {
			k.ContentType = old.ContentType
		}
	}
	if kind.Type != Unknown && kind.Type == was.Type {
		if kind.Settled = was.Settled; bytes.Equal(k.Data, old.Data) {
			kind.Marks = was.Marks
		}
	}
	k.Kind = kind.String() + NamesOf(old.Kind)
	return k
}

// hasGuessOf reports whether old is a number or boolean by a guess, and the text of k would be the same.
func (k Key) hasGuessOf(old Key) bool {
	if old.ContentType != "" || max(len(old.Data), len(k.Data)) > maxMatched {
		return false
	}
	guessed := guess(old.Data)
	return guessed != String && guessed == guess(k.Data)
}

// NamesOf returns the part of a kind that is about the name of its key.
func NamesOf(kind string) string {
	if slash := strings.IndexByte(kind, '/'); slash >= 0 {
		return kind[slash:]
	}
	return ""
}

// statedBy returns the type that a writer means by a content type. HTTP libraries send bytes as
// application/octet-stream, and text as text/plain with a charset, without being asked. So those two state none.
func statedBy(contentType string) Type {
	media, parameters, _ := strings.Cut(strings.ToLower(contentType), ";")
	switch media = strings.TrimSpace(media); {
	case media == "" || media == "application/octet-stream" || media == "text/plain" && strings.Contains(parameters, "charset="):
		return Unknown
	case media == typeJSON:
		return JSON
	}
	return String
}

// fitting has the texts of the types that have a pattern. A number with a leading zero is none, because programs
// disagree on its value.
var fitting = map[Type]func() *regexp.Regexp{
	Boolean: lazy.Regexp(`^(true|True|TRUE|false|False|FALSE)$`),
	Number:  lazy.Regexp(`^([-+]?(0|[1-9](_?[0-9])*)(\.[0-9]+)?([eE][-+]?[0-9]+)?|0x[0-9a-fA-F]{1,16}|0o[0-7]{1,22}|0b[01]{1,64})$`),
	Date:    lazy.Regexp(`^([0-9]{4}-[0-9]{2}-[0-9]{2}([Tt ]` + clock + `([Zz]|[-+][0-9]{2}:[0-9]{2})?)?|` + clock + `)$`),
}

const clock = `[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]+)?`

// maxMatched keeps a long value from holding up the log, because patterns are slow.
const maxMatched = 1000

// fits reports whether data is a value of a type. JSON stands for a list, an object or a null.
func fits(t Type, data []byte) bool {
	switch t {
	case String:
		return utf8.Valid(data)
	case JSON:
		return utf8.Valid(data) && json.Valid(data) && strings.IndexByte("[{n", bytes.TrimSpace(data)[0]) >= 0
	}
	return len(data) <= maxMatched && fitting[t]().Match(data)
}
