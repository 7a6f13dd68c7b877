package treefile

import (
	"bytes"
	"fmt"
	"regexp"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
)

var (
	yamlSeparator       = regexp.MustCompile(`^---(\s|$)`)
	propertiesSeparator = regexp.MustCompile(`^[#!]---\s*$`) // a rule of Spring
)

// documentsOfLines returns the number of the document that each line is in, and how many there are.
// Empty documents don't count, and a line without content has the number 0.
func documentsOfLines(format tree.Format, text []byte) (numbers []int, count int) {
	switch format {
	case tree.YAML:
		return documentsOfYAML(text)
	case tree.Properties:
		return documentsOfProperties(text)
	}
	return nil, 1
}

func documentsOfYAML(text []byte) (numbers []int, count int) {
	begun := false
	for line := range bytes.Lines(text) {
		if found := yamlSeparator.Find(line); found != nil {
			line, begun = line[len(found):], false
		}
		line = bytes.TrimSpace(line)
		isHeading := !begun && bytes.IndexAny(line, "#%") == 0
		if len(line) == 0 || isHeading {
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

// documentsOfProperties divides a file as Spring does. That ignores a separator directly below a comment with the
// same first character, and one that any comment follows before the next entry.
func documentsOfProperties(text []byte) (numbers []int, count int) {
	var commentAbove byte // its first character, or 0
	var separated, continued bool
	for line := range bytes.Lines(text) {
		content := bytes.TrimLeft(bytes.TrimSuffix(line, []byte("\n")), " \t\f")
		number := 0
		switch {
		case continued:
			number = count
		case len(content) == 0:
			commentAbove = 0
		case propertiesSeparator.Match(line) && line[0] != commentAbove:
			separated = true
		case content[0] == '#' || content[0] == '!':
			commentAbove, separated = content[0], false
		default:
			if separated || count == 0 {
				count++
			}
			number, commentAbove, separated = count, 0, false
		}
		backslashes := len(content) - len(bytes.TrimRight(content, `\`))
		continued = number > 0 && backslashes%2 == 1
		numbers = append(numbers, number)
	}
	return numbers, count
}

// onlyDocument empties the lines of all other documents in a properties file.
func onlyDocument(name string, text []byte, document int) (only []byte, err error) {
	numbers, count := documentsOfProperties(text)
	if document > count {
		advice := term.Mark(bytes.Contains(text, []byte("---")), "\nAs in Spring, a line #--- begins a document only if no comment is next to it")
		return nil, fmt.Errorf("%s: has no document %d, only %d%s", name, document, count, advice)
	}
	for line := range bytes.Lines(text) {
		if numbers[0] != document {
			line = []byte("\n")
		}
		only, numbers = append(only, line...), numbers[1:]
	}
	return only, nil
}
