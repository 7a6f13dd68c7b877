package textfile

import (
	"bytes"
	"fmt"
	"unicode"
	"unicode/utf8"

	encoding "golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

const byteOrderMark = "\ufeff"

// Decode returns the text in data, the bytes of the file with this name. It does not change data.
func Decode(name string, data []byte) ([]byte, error) {
	if bytes.IndexByte(data, '\r') >= 0 {
		data = bytes.Clone(data)
	}
	return decode(name, data)
}

// decode is Decode, but may overwrite data.
func decode(name string, data []byte) ([]byte, error) {
	text, err := fromUTF16(name, data)
	if err != nil {
		return nil, err
	}
	text = tidy(text)
	if at := bytes.IndexByte(text, 0); at >= 0 {
		return nil, zeroByte(name, text, at)
	}
	if utf8.Valid(text) {
		return text, nil
	}
	for at := 0; ; {
		r, size := utf8.DecodeRune(text[at:])
		if r == utf8.RuneError && size == 1 {
			return nil, wrongEncoding(name, LineAt(text, at), fmt.Sprintf("is not UTF-8: it has the byte 0x%02X", text[at]))
		}
		at += size
	}
}

// DecodeTemplate is like Decode for a text that is copied into a file for another program. A text in
// an unknown encoding, such as Latin-1, stays as it is. With exact, so do UTF-8 and all line ends.
func DecodeTemplate(name string, data []byte, exact bool) ([]byte, error) {
	text, err := fromUTF16(name, data)
	if err != nil {
		return nil, err
	}
	// A template may separate its values by zero bytes. In a wide encoding, they also split each action's braces.
	if at := bytes.IndexByte(text, 0); at >= 0 && !bytes.Contains(text, []byte("{{")) {
		return nil, zeroByte(name, text, at)
	}
	if exact || !utf8.Valid(text) {
		return text, nil
	}
	return tidy(bytes.Clone(text)), nil
}

// DecodeValue is like Decode for a file that may be binary, which it returns as it is.
func DecodeValue(data []byte) (value []byte, isText bool) {
	text, err := Decode("", data)
	switch {
	case err != nil || bytes.ContainsFunc(text, isBinary):
		return data, false
	case hasMarkOfUTF16(data) && !isPlausible(text):
		return data, false
	}
	return text, true
}

// CheckValue refuses a file that says that it is text, but that DecodeValue would take for binary.
func CheckValue(name string, data []byte) *Error {
	if hasMarkOfUTF32(data) {
		return wrongEncoding(name, 0, "is in UTF-32")
	}
	return nil
}

// fromUTF16 converts data to UTF-8 if it has the byte order mark of UTF-16. It returns other data as it is.
func fromUTF16(name string, data []byte) ([]byte, error) {
	if mistake := CheckValue(name, data); mistake != nil {
		return nil, mistake
	}
	if !hasMarkOfUTF16(data) {
		return data, nil
	}
	text, _, err := transform.Bytes(encoding.BOMOverride(transform.Nop), data)
	// The library reports no bad input, but puts U+FFFD in its place.
	before, _, isSuspect := bytes.Cut(text, []byte("\ufffd"))
	isDamaged := isSuspect && !isUTF16Of(text, data)
	if isDamaged || err != nil {
		before = tidy(before)
		return nil, wrongEncoding(name, LineAt(before, len(before)), "begins as UTF-16, but is cut off or damaged here")
	}
	return text, nil
}

// isUTF16Of reports whether data is exactly text, in the byte order of its mark.
func isUTF16Of(text, data []byte) bool {
	isLittleEndian := encoding.Endianness(data[0] == 0xff)
	again, err := encoding.UTF16(isLittleEndian, encoding.UseBOM).NewEncoder().Bytes(text)
	return err == nil && bytes.Equal(again, data)
}

// tidy removes byte order marks from the start of text, and replaces CR LF and CR by LF. It works in place, because
// with a copy, refusing a large file takes more than the 200 MB that TestGrowth allows.
func tidy(text []byte) []byte {
	text = bytes.TrimLeft(text, byteOrderMark)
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

func zeroByte(name string, text []byte, at int) *Error {
	return wrongEncoding(name, LineAt(text, at), "has a zero byte, so it is damaged or not UTF-8")
}

func wrongEncoding(name string, line int, problem string) *Error {
	return &Error{File: name, Line: line, Text: problem + ". Save the file as UTF-8"}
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
	return bytes.HasPrefix(data, []byte(byteOrderMark)) || hasMarkOfUTF16(data) || hasMarkOfUTF32(data)
}

func hasMarkOfUTF16(data []byte) bool {
	return bytes.HasPrefix(data, []byte("\xff\xfe")) || bytes.HasPrefix(data, []byte("\xfe\xff"))
}

func hasMarkOfUTF32(data []byte) bool {
	return bytes.HasPrefix(data, []byte("\xff\xfe\x00\x00")) || bytes.HasPrefix(data, []byte("\x00\x00\xfe\xff"))
}
