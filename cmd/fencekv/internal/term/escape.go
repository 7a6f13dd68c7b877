package term

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"unicode"
	"unicode/utf8"
)

// newSeal returns a random parameter that Paint adds to its escape sequences. An outlet removes it
// again. Stored text can't guess it, so the outlet knows which sequences are the program's own.
func newSeal() string { return fmt.Sprint(rand.Uint64(), ";") }

// escapeControls returns output that a terminal only shows. It replaces each character that would
// control the terminal by its escape in JSON, so that JSON stays valid. Line ends, tabs and the
// colours with the seal stay.
func escapeControls(output []byte, seal string) []byte {
	painted := []byte(startSequence + seal)
	safe := make([]byte, 0, len(output))
	for len(output) > 0 {
		r, size := utf8.DecodeRune(output)
		switch {
		case r == '\x1b' && bytes.HasPrefix(output, painted):
			safe, size = append(safe, startSequence...), len(painted)
		case r == utf8.RuneError && size == 1:
			safe = fmt.Appendf(safe, `\x%02x`, output[0])
		case controlsTerminal(r) && !bytes.HasPrefix(output, []byte("\r\n")):
			safe = fmt.Appendf(safe, `\u%04x`, r)
		default:
			safe = append(safe, output[:size]...)
		}
		output = output[size:]
	}
	return safe
}

// controlsTerminal reports whether r gives a command to a terminal, or reorders the text around it.
func controlsTerminal(r rune) bool {
	return r != '\n' && r != '\t' && unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r)
}
