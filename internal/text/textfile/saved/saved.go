// Package saved gives tests a text in all the forms in which editors save it.
package saved

import (
	"encoding/binary"
	"strings"
	"unicode/utf16"
)

// Form is the content of a file.
type Form struct {
	Name string
	Data []byte
}

// Forms returns text with each line ending in each encoding. All but plain UTF-8 have a byte order mark.
func Forms(text string) (forms []Form) {
	for _, end := range []struct{ name, text string }{{"LF", "\n"}, {"CRLF", "\r\n"}, {"CR", "\r"}} {
		plain := strings.ReplaceAll(text, "\n", end.text)
		marked := []rune("\ufeff" + plain)
		forms = append(forms, Form{"UTF-8 " + end.name, []byte(plain)}, Form{"UTF-8 BOM " + end.name, []byte(string(marked))})
		for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
			narrow, _ := binary.Append(nil, order, utf16.Encode(marked)) // fails only for types without a fixed size
			wide, _ := binary.Append(nil, order, marked)
			name := order.String() + " " + end.name
			forms = append(forms, Form{"UTF-16 " + name, narrow}, Form{"UTF-32 " + name, wide})
		}
	}
	return forms
}
