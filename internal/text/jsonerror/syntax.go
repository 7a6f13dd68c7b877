// Package jsonerror explains why JSON can't be decoded, without quoting a value.
//
// The messages of Go's JSON packages can't be passed on. Some quote the text, which may be a password,
// and their words change between versions. So this package uses only the fields of their errors.
package jsonerror

import (
	"bytes"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"io"
	"strings"
)

// Place says what a reader of JSON was doing when it met a mistake.
type Place string

// The places of a SyntaxError. Each but the first two continues "invalid character".
const (
	AtEnd   Place = "unexpected end of JSON input"
	TooDeep Place = "nested too deeply"

	BeforeValue Place = "looking for beginning of value"
	BeforeName  Place = "looking for beginning of object key string"
	AfterName   Place = "after object key"
	AfterMember Place = "after object key:value pair"
	AfterItem   Place = "after array element"
	AfterAll    Place = "after top-level value"
	InWord      Place = "in literal"
	InString    Place = "in string literal"
	InEscape    Place = "in string escape code"
	InNumber    Place = "in numeric literal"
)

// SyntaxError is the first mistake in the syntax of a text.
type SyntaxError struct {
	Offset int // of the first byte with which no JSON can continue, or of the backslash of a wrong escape
	Place  Place

	mark string // that byte, if it is JSON's own punctuation outside a string
}

func (e *SyntaxError) Error() string {
	switch {
	case e.Place == AtEnd || e.Place == TooDeep:
		return string(e.Place)
	case e.mark != "":
		return "invalid character '" + e.mark + "' " + string(e.Place)
	}
	return "invalid character " + string(e.Place)
}

// IsInString reports whether the mistake is between double quotes.
func (e *SyntaxError) IsInString() bool {
	return e.Place == InString || e.Place == InEscape
}

// FindSyntax returns the first mistake in text, or nil if it is JSON. Like encoding/json, it allows
// repeated names and invalid Unicode in strings.
func FindSyntax(text []byte) *SyntaxError {
	err := jsonv2.Unmarshal(text, new(ignored), anyJSON)
	if err == nil {
		return nil
	}
	cause, ok := errors.AsType[*jsontext.SyntacticError](err)
	if !ok || errors.Is(err, io.ErrUnexpectedEOF) {
		return &SyntaxError{Offset: len(text), Place: AtEnd}
	}
	at := int(cause.ByteOffset)
	mistake := &SyntaxError{Offset: at, Place: placeAfter(text[:at])}
	switch c := text[at]; {
	case mistake.IsInString():
		if c == '\\' {
			mistake.Place = InEscape
		}
	case mistake.Place == BeforeValue && strings.IndexByte("[{", c) >= 0: // only its depth can be wrong
		mistake.Place = TooDeep
	case strings.IndexByte(`,:[]{}"`, c) >= 0:
		mistake.mark = string(c)
	}
	return mistake
}

var anyJSON = jsonv2.JoinOptions(jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))

// ignored takes any value, without a copy.
type ignored struct{}

func (*ignored) UnmarshalJSON([]byte) error { return nil }

// placeAfter returns where a reader is after start, which is the beginning of valid JSON.
func placeAfter(start []byte) Place {
	decoder := jsontext.NewDecoder(bytes.NewBuffer(start), anyJSON)
	for {
		if _, err := decoder.ReadToken(); err != nil {
			break
		}
	}
	rest := bytes.TrimSpace(start[decoder.InputOffset():])
	if token := bytes.TrimLeft(rest, ",: \t\r\n"); len(token) > 0 {
		switch token[0] {
		case '"':
			return InString
		case 't', 'f', 'n':
			return InWord
		}
		return InNumber
	}
	container, tokens := decoder.StackIndex(decoder.StackDepth())
	isObject := container == jsontext.KindBeginObject
	needsSeparator := tokens > 0 && len(rest) == 0
	hasName := tokens%2 == 1 // an object counts its names and its values
	switch {
	case isObject && hasName && needsSeparator:
		return AfterName
	case isObject && needsSeparator:
		return AfterMember
	case isObject && !hasName:
		return BeforeName
	case !needsSeparator:
		return BeforeValue
	case container == jsontext.KindBeginArray:
		return AfterItem
	}
	return AfterAll
}
