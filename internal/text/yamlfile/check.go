package yamlfile

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"

	"github.com/fencekv/fencekv/internal/text/textfile"
)

// Limits for what all aliases of a file stand for. Nine short lines could stand for a billion values.
const (
	maxAliasEntries = 250_000
	maxAliasBytes   = 32 << 20
)

// maxMistakes is the number of mistakes after which no more are collected.
const maxMistakes = 1_000

// size is the size of a node with its aliases expanded.
type size struct{ entries, bytes, depth int }

// checker finds the mistakes that the parser accepts.
type checker struct {
	file     string
	anchors  map[*yaml.Node]size // of the nodes with an anchor that have ended
	expanded size                // the sum of all aliases
	mistakes []*textfile.Error
	stopped  bool // the file must not be walked
}

func (c *checker) fail(line int, format string, args ...any) {
	c.add(&textfile.Error{File: c.file, Line: line, Text: fmt.Sprintf(format, args...)})
}

func (c *checker) add(mistake *textfile.Error) {
	if len(c.mistakes) < maxMistakes {
		c.mistakes = append(c.mistakes, mistake)
	}
}

// check checks a node that is inside so many others. It visits each node of the file once.
func (c *checker) check(n *yaml.Node, depth int) (s size) {
	switch n.Kind {
	case yaml.AliasNode:
		s = c.checkAlias(n)
	case yaml.ScalarNode:
		s.bytes = len(n.Value)
		c.checkScalar(n)
	case yaml.MappingNode:
		s.depth, s.entries = 1, len(n.Content)/2
		c.checkNames(n)
	default:
		s.depth, s.entries = 1, len(n.Content)
	}
	if depth+s.depth > textfile.MaxDepth {
		c.add(textfile.TooDeep(c.file, n.Line))
		c.stopped = true
	}
	for _, child := range n.Content {
		if c.stopped {
			break
		}
		inner := c.check(child, depth+1)
		s = size{s.entries + inner.entries, s.bytes + inner.bytes, max(s.depth, inner.depth+1)}
	}
	if n.Anchor != "" {
		c.anchors[n] = s
	}
	return s
}

func (c *checker) checkAlias(n *yaml.Node) size {
	s, ended := c.anchors[n.Alias]
	c.expanded.entries += s.entries
	c.expanded.bytes += s.bytes
	if !ended {
		c.fail(n.Line, "*%s is inside &%[1]s, so it would never end", n.Value)
		c.stopped = true
	} else if c.expanded.entries > maxAliasEntries || c.expanded.bytes > maxAliasBytes {
		c.fail(n.Line, "the aliases up to here stand for more than %d values or %d MiB, the limit for a file", maxAliasEntries, maxAliasBytes>>20)
		c.stopped = true
	}
	return s
}

func (c *checker) checkNames(mapping *yaml.Node) {
	lines := make(map[string]int, len(mapping.Content)/2)
	for i := 0; i < len(mapping.Content); i += 2 {
		name, line := Follow(mapping.Content[i]), mapping.Content[i].Line
		if name.Kind != yaml.ScalarNode {
			continue
		}
		if last, _ := utf8.DecodeLastRuneInString(name.Value); name.Style == 0 && textfile.IsInvisible(last) {
			c.add(invisibleAt(c.file, line, last))
		}
		id := name.Value
		if name.Tag == mergeTag {
			id = "\xff" // differs from "<<" in quotes, and from all other names
			c.checkMerge(line, Follow(mapping.Content[i+1]))
		}
		if first, twice := lines[id]; twice {
			c.add(textfile.Twice(c.file, name.Value, line, first))
		} else {
			lines[id] = line
		}
	}
}

func (c *checker) checkMerge(line int, value *yaml.Node) {
	for _, other := range mergedBy(value) {
		if other = Follow(other); other.Kind != yaml.MappingNode || other.Style&yaml.TaggedStyle != 0 {
			c.fail(line, "<< must name a mapping without a tag, or a list of them")
			return
		}
	}
}

// checkScalar refuses an invisible character where the author saw the indentation, or the space after
// a colon or dash. The parser takes it for text, and the file gets another structure.
func (c *checker) checkScalar(n *yaml.Node) {
	i := strings.IndexFunc(n.Value, textfile.IsInvisible)
	if i < 0 || n.Style != 0 {
		return
	}
	if before := n.Value[:i]; before == "" || before == "-" || strings.HasSuffix(before, ":") && !strings.Contains(before, " ") {
		r, _ := utf8.DecodeRuneInString(n.Value[i:])
		c.add(invisibleAt(c.file, n.Line, r))
	}
}

func invisibleAt(file string, line int, r rune) *textfile.Error {
	advice := ". Delete it or type a space instead. If you mean it, put the text in quotes"
	return &textfile.Error{File: file, Line: line, Text: "has " + textfile.Describe(r) + advice}
}
