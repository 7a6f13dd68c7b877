package certs

import (
	"bytes"
	"encoding/pem"
	"regexp"

	"github.com/fencekv/fencekv/internal/text/textfile"
)

var blockStart = regexp.MustCompile(`(?m)^[ \t]*-----BEGIN |-----BEGIN .*-----$`)

// ReadPEM returns the text of a PEM file. It refuses a damaged block, which encoding/pem would skip.
func ReadPEM(path string) ([]byte, error) {
	text, err := textfile.ReadBytes(path, textfile.MaxSettings)
	if err != nil {
		return nil, err
	}
	begin := []byte("-----BEGIN ")
	decoded, err := textfile.Decode(path, text)
	switch {
	case err == nil:
		text = decoded
	case bytes.Contains(text, begin): // comments between the blocks may be in any encoding
	case bytes.Contains(bytes.ReplaceAll(text, []byte{0}, nil), begin): // the blocks are in one that we don't read
		return nil, err
	}
	text = bytes.ReplaceAll(text, []byte("\ufeff"), nil) // from files that were joined
	starts := append(blockStart.FindAllIndex(text, -1), []int{len(text)})
	for i, start := range starts[:len(starts)-1] {
		lineStart := bytes.LastIndexByte(text[:start[0]], '\n') + 1
		if text[lineStart] == '#' {
			continue
		}
		if block, _ := pem.Decode(text[lineStart:starts[i+1][0]]); block == nil {
			return nil, &textfile.Error{File: path, Line: textfile.LineAt(text, start[0]), Text: "this PEM block is cut off, indented or damaged"}
		}
	}
	return text, nil
}
