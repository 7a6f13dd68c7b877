package textfile

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

const byteOrderMark = "\ufeff"

// Decode returns the text in data, the bytes of the file with this name. It does not change data.
func Decode(name string, data []byte) ([]byte, error) {
	if bytes.IndexByte(data, '\r') >= 0 {
		data = slices.Clone(data)
	}
	return decode(name, data)
}

// decode is Decode, but may overwrite data.
func decode(name string, data []byte) ([]byte, error) {
	data, err := narrow(name, data)
	if err != nil {
		return nil, err
	}
	text := unixLines(bytes.TrimLeft(data, byteOrderMark))
	if utf8.Valid(text) {
		return text, nil
	}
	for at := 0; ; {
		r, size := utf8.DecodeRune(text[at:])
		if r == utf8.RuneError && size == 1 {
			return nil, &Error{File: name, Line: LineAt(text, at), Text: fmt.Sprintf("is not UTF-8: it has the byte 0x%02X. Save the file as UTF-8", text[at])}
		}
		at += size
	}
}

// narrow converts UTF-16 and UTF-32 to UTF-8. It returns other data as it is.
func narrow(name string, data []byte) ([]byte, error) {
	e := wideEncodingOf(data)
	if e.width == 0 {
		return data, nil
	}
	text, complete := e.toUTF8(data)
	if !complete {
		text = unixLines(text)
		return nil, &Error{File: name, Line: LineAt(text, len(text)), Text: fmt.Sprintf("begins as UTF-%d, but is cut off or damaged here", 8*e.width)}
	}
	return bytes.TrimLeft(text, byteOrderMark), nil
}

// DecodeTemplate is like Decode for a text that is copied into a file for another program. A text in
// an unknown encoding, such as Latin-1, stays as it is. With exact, so do UTF-8 and all line ends.
func DecodeTemplate(name string, data []byte, exact bool) ([]byte, error) {
	text, err := narrow(name, data)
	if err != nil || exact || !utf8.Valid(text) {
		return text, err
	}
	return Decode(name, data)
}

// DecodeValue is like Decode for a file that may be binary, which it returns as it is.
func DecodeValue(data []byte) (value []byte, isText bool) {
	e := wideEncodingOf(data)
	text, err := Decode("", data)
	switch {
	case err != nil || bytes.ContainsFunc(text, isBinary):
		return data, false
	case e.width > 0 && (!e.marked || !isPlausible(text)):
		return data, false
	}
	return text, true
}

// isBinary reports whether r is a control character that text files don't have.
func isBinary(r rune) bool {
	return r < ' ' && r != '\t' && r != '\n' && r != '\f' && r != '\x1b'
}

// isPlausible reports whether people could have written text. Nearly any bytes are valid UTF-16,
// but random ones give no ASCII, and characters that don't exist.
func isPlausible(text []byte) bool {
	isASCII := func(r rune) bool { return r < utf8.RuneSelf }
	isUnassigned := func(r rune) bool {
		return !isASCII(r) && r <= 0xffff && !unicode.IsGraphic(r) && !unicode.Is(unicode.Cf, r)
	}
	return len(text) == 0 || bytes.ContainsFunc(text, isASCII) && !bytes.ContainsFunc(text, isUnassigned)
}

// HasByteOrderMark reports whether data begins with the mark of any encoding.
func HasByteOrderMark(data []byte) bool {
	return bytes.HasPrefix(data, []byte(byteOrderMark)) || wideEncodingOf(data).marked
}

// unixLines replaces CR LF and CR by LF, in place.
func unixLines(text []byte) []byte {
	first := bytes.IndexByte(text, '\r')
	if first < 0 {
		return text
	}
	out := text[:first]
	for i := first; i < len(text); i++ {
		if text[i] != '\r' {
			out = append(out, text[i])
		} else if i+1 == len(text) || text[i+1] != '\n' {
			out = append(out, '\n')
		}
	}
	return out
}

// wideEncoding is UTF-16 or UTF-32.
type wideEncoding struct {
	width  int // bytes of a unit; 0 for UTF-8
	order  binary.ByteOrder
	marked bool // the file begins with a byte order mark
}

// wideEncodingOf finds the encoding by its byte order mark, or by the zeros in a first character
// that is ASCII.
func wideEncodingOf(data []byte) wideEncoding {
	for _, width := range []int{4, 2} {
		for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
			if e := (wideEncoding{width: width, order: order}); len(data) >= width {
				first := e.unit(data)
				if e.marked = first == '\ufeff'; e.marked || first >= '\t' && first < utf8.RuneSelf {
					return e
				}
			}
		}
	}
	return wideEncoding{}
}

func (e wideEncoding) unit(data []byte) rune {
	if e.width == 2 {
		return rune(e.order.Uint16(data))
	}
	return rune(e.order.Uint32(data))
}

// toUTF8 converts data up to its first mistake.
func (e wideEncoding) toUTF8(data []byte) (text []byte, complete bool) {
	text = make([]byte, 0, len(data)/e.width+len(byteOrderMark))
	for ; len(data) >= e.width; data = data[e.width:] {
		r := e.unit(data)
		if e.width == 2 && utf16.IsSurrogate(r) && len(data) >= 4 {
			data = data[2:]
			if r = utf16.DecodeRune(r, e.unit(data)); r == utf8.RuneError {
				return text, false
			}
		}
		if !utf8.ValidRune(r) {
			return text, false
		}
		text = utf8.AppendRune(text, r)
	}
	return text, len(data) == 0
}
