package term

import (
	"strings"
	"unicode"
)

const (
	nonJoiner = '\u200c'
	joiner    = '\u200d'

	// viramas end a consonant in the scripts of India. A joiner after one selects the consonant's form.
	viramas = "\u094d\u09cd\u0a4d\u0acd\u0b4d\u0bcd\u0c4d\u0ccd\u0d4d\u0dca"
)

var joiningScripts = []*unicode.RangeTable{
	unicode.Arabic, unicode.Syriac, unicode.Nko, unicode.Mongolian, unicode.Devanagari, unicode.Bengali, unicode.Gurmukhi, unicode.Gujarati,
	unicode.Oriya, unicode.Tamil, unicode.Telugu, unicode.Kannada, unicode.Malayalam, unicode.Sinhala, unicode.Myanmar, unicode.Khmer,
}

// flags are the emoji that are spelled with invisible tags. Other tags could carry any hidden text.
var flags = []string{
	"🏴\U000e0067\U000e0062\U000e0065\U000e006e\U000e0067\U000e007f", // England
	"🏴\U000e0067\U000e0062\U000e0073\U000e0063\U000e0074\U000e007f", // Scotland
	"🏴\U000e0067\U000e0062\U000e0077\U000e006c\U000e0073\U000e007f", // Wales
}

// HasUnseen reports whether s has a character that isSeen rejects. It allows the invisible characters that are
// part of the spelling of a word or of an emoji. The console has the same exceptions in reveal.js.
func HasUnseen(s string, isSeen func(rune) bool) bool {
	if !strings.ContainsFunc(s, func(r rune) bool { return !isSeen(r) }) {
		return false
	}
	for _, flag := range flags {
		s = strings.ReplaceAll(s, flag, " ")
	}
	runes := []rune(" " + s + " ") // so that each has two neighbours
	for i := 1; i < len(runes)-1; i++ {
		if !isSeen(runes[i]) && !isSpelling(runes[i-1], runes[i], runes[i+1]) {
			return true
		}
	}
	return false
}

// isSpelling reports whether r is a joiner in a place where writers need one.
func isSpelling(before, r, after rune) bool {
	if r != joiner && r != nonJoiner {
		return false
	}
	// A Persian suffix also follows a number or a Latin word.
	inWord := unicode.In(before, unicode.L, unicode.M, unicode.N) && unicode.IsLetter(after) && unicode.In(after, joiningScripts...)
	followsEmoji := isPicture(before) || before == '\ufe0f'
	inEmoji := r == joiner && followsEmoji && isPicture(after)
	return inWord || inEmoji || strings.ContainsRune(viramas, before)
}

// isPicture stands for the emoji that can be joined, of which package unicode has no table. The first is an arrow.
func isPicture(r rune) bool { return r >= '←' && unicode.IsSymbol(r) }
