// Package page reads the examples in the manual, so that tests can run them.
package page

import (
	"regexp"
	"strings"
)

// Block is one example.
type Block struct {
	Language string // empty if the page names none
	Text     string
	SaveAs   string // the file name, if the line before is "Save this as `NAME`:"
}

var block = regexp.MustCompile("(?s)(?:Save\\sthis\\sas\\s`([\\w.]+)`:\n\n)?```(\\w*)\n(.*?)```")

// Blocks returns the examples in a Markdown text.
func Blocks(text string) (blocks []Block) {
	for _, match := range block.FindAllStringSubmatch(text, -1) {
		blocks = append(blocks, Block{SaveAs: match[1], Language: match[2], Text: match[3]})
	}
	return blocks
}

// Code returns the examples in one language.
func Code(text, language string) (examples []string) {
	for _, b := range Blocks(text) {
		if b.Language == language {
			examples = append(examples, b.Text)
		}
	}
	return examples
}

// Section returns the text under a heading of the second level.
func Section(text, heading string) string {
	_, text, _ = strings.Cut(text, "\n## "+heading+"\n")
	text, _, _ = strings.Cut(text, "\n## ")
	return text
}
