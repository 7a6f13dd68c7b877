package yamlfile

import "bytes"

// countEntries estimates the number of names, list items and documents. The parser needs a second
// and 200 MB for half a million of them, so a file with too many must be refused before it starts.
func countEntries(text []byte) int {
	c := counter{block: -1}
	for line := range bytes.Lines(text) {
		content := bytes.TrimLeft(line, " ")
		indent := len(line) - len(content)
		if c.block >= 0 && (indent > c.block || len(bytes.TrimSpace(content)) == 0) {
			continue
		}
		c.block = -1
		c.countLine(line, indent)
	}
	return c.entries
}

type counter struct {
	entries int
	flow    int  // brackets that are open
	quote   byte // that is open, or 0
	block   int  // lines with more indentation belong to a block scalar; -1 outside of one
}

func (c *counter) countLine(line []byte, indent int) {
	inWord := false // a plain scalar has begun, in which quotes and brackets are text
	word := indent  // where it has begun
	for i := indent; i < len(line); i++ {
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
			c.entries, inWord, indent = c.entries+1, false, word
		case inWord:
		case (b == '-' || b == '?') && spaceFollows:
			c.entries, indent = c.entries+1, i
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
