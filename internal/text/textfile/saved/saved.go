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

// Forms returns text with each line ending in each encoding that fencekv reads. All but plain UTF-8
// have a byte order mark.
func Forms(text string) (forms []Form) {
	for _, end := range []struct{ name, text string }{{"LF", "\n"}, {"CRLF", "\r\n"}, {"CR", "\r"}} {
		plain := strings.ReplaceAll(text, "\n", end.text)
		marked := []rune("\ufeff" + plain)
		forms = append(forms, Form{"UTF-8 " + end.name, []byte(plain)}, Form{"UTF-8 BOM " + end.name, []byte(string(marked))})
		for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
			forms = append(forms, Form{"UTF-16 " + order.String() + " " + end.name, encode(order, utf16.Encode(marked))})
		}
	}
	return forms
}

// RefusedForms returns text in the encodings of Unicode that fencekv doesn't read.
func RefusedForms(text string) (forms []Form) {
	for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
		forms = append(forms,
			Form{"UTF-16 " + order.String(), encode(order, utf16.Encode([]rune(text)))},
			Form{"UTF-32 " + order.String(), encode(order, []rune(text))},
			Form{"UTF-32 BOM " + order.String(), encode(order, []rune("\ufeff"+text))})
	}
	return forms
}

func encode(order binary.ByteOrder, units any) []byte {
	data, _ := binary.Append(nil, order, units) // fails only for types without a fixed size
	return data
}
