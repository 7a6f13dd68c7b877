package textfile

import (
	"bytes"
	"regexp"
)

var fenceLine = regexp.MustCompile("^```+[\\w.+-]*[ \t]*$")

// CheckFence refuses text whose first or last line is a Markdown fence, as after a copy from a chat
// or a manual. Fences in other lines can be part of a value.
func CheckFence(name string, text []byte) *Error {
	content := bytes.TrimRight(text, " \t\n")
	first := len(content) - len(bytes.TrimLeft(content, " \t\n"))
	for _, start := range []int{first, bytes.LastIndexByte(content, '\n') + 1} {
		if line, _, _ := bytes.Cut(content[start:], []byte("\n")); fenceLine.Match(line) {
			return &Error{File: name, Line: LineAt(text, start), Text: "is a Markdown fence (```). Keep only the text between the fences"}
		}
	}
	return nil
}
