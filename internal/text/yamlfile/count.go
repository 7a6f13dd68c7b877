package yamlfile

import (
	"bytes"

	"github.com/fencekv/fencekv/internal/text/textfile"
)

// checkLimits refuses a file that has too many entries or levels by an estimate. The parser needs a
// second and 200 MB for half a million entries, so that must happen before it starts.
func checkLimits(name string, text []byte, maxEntries int) *textfile.Error {
	switch entries, tooDeepAt := countEntries(text); {
	case tooDeepAt > 0:
		return textfile.TooDeep(name, tooDeepAt)
	case entries > maxEntries:
		return textfile.TooMany(name)
	}
	return nil
}

// countEntries estimates the number of names, list items and documents. It stops at the first line
// with too many levels, and returns its number.
func countEntries(text []byte) (entries, tooDeepAt int) {
	c, number := counter{block: -1}, 0
	for line := range bytes.Lines(text) {
		number++
		content := bytes.TrimLeft(line, " ")
		indent := len(line) - len(content)
		if c.block >= 0 && (indent > c.block || len(bytes.TrimSpace(content)) == 0) {
			continue
		}
		c.block = -1
		if c.countLine(line, indent); c.isTooDeep() {
			return c.entries, number
		}
	}
	return c.entries, 0
}

type counter struct {
	entries int
	columns []int // at which the open lists and mappings without brackets begin
	flow    int   // brackets that are open
	quote   byte  // that is open, or 0
	block   int   // lines with more indentation belong to a block scalar; -1 outside of one
}

func (c *counter) isTooDeep() bool { return len(c.columns)+c.flow > textfile.MaxDepth }

// addAt counts a name or list item that begins at a column, and ends the levels to its right.
func (c *counter) addAt(column int) {
	c.entries++
	for len(c.columns) > 0 && c.columns[len(c.columns)-1] >= column {
		c.columns = c.columns[:len(c.columns)-1]
	}
	if c.flow == 0 {
		c.columns = append(c.columns, column)
	}
}

func (c *counter) countLine(line []byte, indent int) {
	inWord := false // a plain scalar has begun, in which quotes and brackets are text
	word := indent  // where it has begun
	for i := indent; i < len(line) && !c.isTooDeep(); i++ {
		b := line[i]
		spaceFollows := i+1 == len(line) || line[i+1] <= ' '
		switch {
		case c.quote == '"' && b == '\\':
			i++
		case c.quote != 0:
			if b == c.quote {
				c.quote = 0
			}
		case b <= ' ':
		case b == '#' && (i == 0 || line[i-1] <= ' '):
			return
		case b == ',' && c.flow > 0:
			c.entries, inWord = c.entries+1, false
		case (b == ']' || b == '}') && c.flow > 0:
			c.flow, inWord = c.flow-1, false
		case b == ':' && c.flow > 0 && (spaceFollows || !inWord):
			inWord = false
		case b == ':' && spaceFollows:
			c.addAt(word)
			inWord, indent = false, word
		case inWord:
		case (b == '-' || b == '?') && spaceFollows:
			c.addAt(i)
			indent = i
		case i == 0 && bytes.HasPrefix(line, []byte("---")):
			c.entries, i = c.entries+1, 2
		case b == '[' || b == '{':
			if c.flow++; !spaceFollows && line[i+1] != ']' && line[i+1] != '}' {
				c.entries++ // the first one has no comma
			}
		case b == '"' || b == '\'':
			c.quote, word = b, i
		case b == '|' || b == '>':
			c.block = indent
			return
		case b == '&' || b == '!':
			for i+1 < len(line) && line[i+1] > ' ' && line[i+1] != ',' {
				i++
			}
		default:
			inWord, word = true, i
		}
	}
}
