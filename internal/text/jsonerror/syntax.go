// Package jsonerror explains why JSON can't be decoded, in the same words with every version of Go.
//
// The errors of encoding/json can't be passed on. Their words, offsets and field names change between
// versions, and some quote the text, which may be a password. So encoding/json only decides whether
// there is a mistake, and this package finds it again.
package jsonerror

import (
	"encoding/json"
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
	InHexEscape Place = `in \u hexadecimal character escape`
	InNumber    Place = "in numeric literal"
	InFraction  Place = "after decimal point in numeric literal"
	InExponent  Place = "in exponent of numeric literal"
)

const (
	maxDepth = 10_000 // as in encoding/json
	digits   = "0123456789"
)

// SyntaxError is the first mistake in the syntax of a text.
type SyntaxError struct {
	Offset int // of the first byte with which no JSON can continue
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
	return e.Place == InString || e.Place == InEscape || e.Place == InHexEscape
}

// FindSyntax returns the first mistake in text, or nil if it is JSON.
func FindSyntax(text []byte) *SyntaxError {
	if json.Valid(text) {
		return nil
	}
	s := &scanner{text: text}
	if mistake := s.scanValue(0); mistake != nil {
		return mistake
	}
	s.skipSpace()
	return s.failHere(AfterAll)
}

// scanner walks through JSON without decoding it.
type scanner struct {
	text []byte
	at   int
}

func (s *scanner) scanValue(depth int) *SyntaxError {
	s.skipSpace()
	switch {
	case s.sees("[{") && depth == maxDepth:
		return s.failHere(TooDeep)
	case s.skip("["):
		return s.scanEntries("]", AfterItem, func() *SyntaxError { return s.scanValue(depth + 1) })
	case s.skip("{"):
		return s.scanEntries("}", AfterMember, func() *SyntaxError { return s.scanMember(depth + 1) })
	case s.skip(`"`):
		return s.scanString()
	case s.sees("-" + digits):
		return s.scanNumber()
	}
	for _, word := range []string{"true", "false", "null"} {
		if s.sees(word[:1]) {
			return s.scanWord(word)
		}
	}
	return s.failHere(BeforeValue)
}

// scanEntries reads a list or an object, from after its opening bracket.
func (s *scanner) scanEntries(closing string, after Place, scanEntry func() *SyntaxError) *SyntaxError {
	s.skipSpace()
	if s.skip(closing) {
		return nil
	}
	for {
		if mistake := scanEntry(); mistake != nil {
			return mistake
		}
		s.skipSpace()
		if s.skip(closing) {
			return nil
		}
		if !s.skip(",") {
			return s.failHere(after)
		}
	}
}

func (s *scanner) scanMember(depth int) *SyntaxError {
	s.skipSpace()
	if !s.skip(`"`) {
		return s.failHere(BeforeName)
	}
	if mistake := s.scanString(); mistake != nil {
		return mistake
	}
	s.skipSpace()
	if !s.skip(":") {
		return s.failHere(AfterName)
	}
	return s.scanValue(depth)
}

// scanString reads a string, from after its opening quote.
func (s *scanner) scanString() *SyntaxError {
	for !s.skip(`"`) {
		switch {
		case s.at == len(s.text) || s.text[s.at] < ' ':
			return s.failHere(InString)
		case !s.skip(`\`):
			s.at++
		case s.skip("u"):
			for range 4 {
				if !s.skip(digits + "abcdefABCDEF") {
					return s.failHere(InHexEscape)
				}
			}
		case !s.skip(`"\/bfnrt`):
			return s.failHere(InEscape)
		}
	}
	return nil
}

func (s *scanner) scanNumber() *SyntaxError {
	s.skip("-")
	if !s.skip("0") && !s.skipAll(digits) {
		return s.failHere(InNumber)
	}
	if s.skip(".") && !s.skipAll(digits) {
		return s.failHere(InFraction)
	}
	if s.skip("eE") {
		s.skip("+-")
		if !s.skipAll(digits) {
			return s.failHere(InExponent)
		}
	}
	return nil
}

func (s *scanner) scanWord(word string) *SyntaxError {
	for i := range len(word) {
		if !s.skip(word[i : i+1]) {
			return s.failHere(InWord)
		}
	}
	return nil
}

// sees reports whether the next byte is one of these.
func (s *scanner) sees(set string) bool {
	return s.at < len(s.text) && strings.IndexByte(set, s.text[s.at]) >= 0
}

// skip passes the next byte if it is one of these.
func (s *scanner) skip(set string) bool {
	found := s.sees(set)
	if found {
		s.at++
	}
	return found
}

// skipAll passes a run of these bytes, and reports whether there was one.
func (s *scanner) skipAll(set string) bool {
	start := s.at
	for s.sees(set) {
		s.at++
	}
	return s.at > start
}

func (s *scanner) skipSpace() { s.skipAll(" \t\r\n") }

func (s *scanner) failHere(place Place) *SyntaxError {
	if s.at == len(s.text) {
		place = AtEnd
	}
	mistake := &SyntaxError{Offset: s.at, Place: place}
	if s.sees(`,:[]{}"`) && !mistake.IsInString() {
		mistake.mark = string(s.text[s.at])
	}
	return mistake
}
