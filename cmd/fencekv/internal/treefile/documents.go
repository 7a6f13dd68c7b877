package treefile

import (
	"bytes"
	"fmt"
	"regexp"

	"github.com/fencekv/fencekv/client/tree"
)

// separators match the line that begins another document. In properties, that is a rule of Spring.
var separators = map[tree.Format]*regexp.Regexp{
	tree.YAML:       regexp.MustCompile(`^---(\s|$)`),
	tree.Properties: regexp.MustCompile(`^[#!]---\s*$`),
}

// documentsOfLines returns the number of the document that each line is in, and how many there are.
// Empty documents don't count, and a line without content has the number 0.
func documentsOfLines(format tree.Format, text []byte) (numbers []int, count int) {
	separator := separators[format]
	if separator == nil {
		return nil, 1
	}
	comment := map[tree.Format]string{tree.YAML: "#%", tree.Properties: "#!"}[format]
	begun := false
	for line := range bytes.Lines(text) {
		if found := separator.Find(line); found != nil {
			line, begun = line[len(found):], false
		}
		if line = bytes.TrimSpace(line); len(line) == 0 || !begun && bytes.ContainsAny(line[:1], comment) {
			numbers = append(numbers, 0)
			continue
		}
		if !begun {
			begun, count = true, count+1
		}
		numbers = append(numbers, count)
	}
	return numbers, count
}

// onlyDocument empties the lines of all other documents.
func onlyDocument(name string, format tree.Format, text []byte, document int) (only []byte, err error) {
	numbers, count := documentsOfLines(format, text)
	if document > count {
		return nil, fmt.Errorf("%s: has no document %d, only %d", name, document, count)
	}
	for line := range bytes.Lines(text) {
		if numbers[0] != document {
			line = []byte("\n")
		}
		only, numbers = append(only, line...), numbers[1:]
	}
	return only, nil
}
