package document

import (
	"bytes"
	"strings"

	"github.com/fencekv/fencekv/internal/text/lazy"
)

// Most programs take any string for true. So the commands choose what to write for the words that people use as
// booleans. The store never applies these rules, and they may change.

// switches has the words that mean a boolean if they replace one.
var switches = map[string]string{"true": "true", "on": "true", "yes": "true", "false": "false", "off": "false", "no": "false"}

// Switch returns the boolean that a text such as off stands for. One that is a boolean already keeps its spelling.
func Switch(text []byte) (boolean []byte, isSwitch bool) {
	if text = bytes.TrimSpace(text); len(text) > len("false") {
		return nil, false
	}
	if fits(Boolean, text) {
		return text, true
	}
	meant, isSwitch := switches[strings.ToLower(string(text))]
	return []byte(meant), isSwitch
}

// IsCapitalBoolean reports whether a text is a boolean such as False, for which the store would guess a string.
func IsCapitalBoolean(text []byte) bool {
	return len(text) <= len("false") && fits(Boolean, text) && guess(text) == String
}

var word = lazy.Regexp(`^\s*(\pL[\pL_-]+|[ynftYNFT])\s*$`)

// IsWord reports whether a text could be meant as a boolean, as disabled and a typo could. A path could not.
func IsWord(text []byte) bool { return len(text) <= 32 && word().Match(text) }
