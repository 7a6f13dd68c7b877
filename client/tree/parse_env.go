package tree

import (
	"regexp"
	"strings"
)

// parseEnv reads lines of the form NAME=value. It accepts only what shells and dotenv libraries all
// read in the same way. Text in single quotes is taken literally, and text in double quotes can
// have escapes. Variables are not expanded, so $ and ` are refused unless they are quoted.
func (p *parser) parseEnv(text []byte) {
	rest, line := string(text), 1
	for rest != "" {
		at := line
		statement, next, _ := strings.Cut(rest, "\n")
		name, _, assigned := strings.Cut(statement, "=")
		name = strings.TrimSpace(strings.TrimPrefix(strings.TrimSpace(name), "export "))
		switch trimmed := strings.TrimSpace(statement); {
		case trimmed == "" || strings.HasPrefix(trimmed, "#"):
			rest, line = next, line+1
			continue
		case !assigned || !envName.MatchString(name):
			p.fail(at, "must be NAME=value")
			rest, line = next, line+1
			continue
		}
		_, from, _ := strings.Cut(rest, "=")
		value, left, problem := parseEnvValue(from)
		if problem != "" {
			p.fail(at, "%s %s", name, problem)
			rest, line = next, line+1
			continue
		}
		p.add(at, strings.ReplaceAll(name, envSlash, "/"), Value{Data: []byte(value)})
		line += strings.Count(rest[:len(rest)-len(left)], "\n")
		rest = left
	}
}

var envName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`)

// parseEnvValue reads a value, which can have several lines if it is quoted. It returns the lines
// after it in left, and in problem what is wrong with it.
func parseEnvValue(from string) (value, left, problem string) {
	switch {
	case strings.HasPrefix(from, "'"):
		value, left, closed := strings.Cut(from[1:], "'")
		if !closed {
			return "", "", "has no closing quote"
		}
		return value, skipLine(left), checkAfterQuote(left)
	case !strings.HasPrefix(from, `"`):
		value, left, _ = strings.Cut(from, "\n")
		if i := envComment.FindStringIndex(value); i != nil {
			value = value[:i[0]]
		}
		value = strings.TrimSpace(value)
		if strings.ContainsAny(value, "$`\"'\\;&|<>()") {
			return "", "", "has a character with a special meaning in a shell: put the value in single quotes"
		}
		return value, left, ""
	}
	var b strings.Builder
	for i := 1; i < len(from); i++ {
		switch c := from[i]; {
		case c == '"':
			left = from[i+1:]
			return b.String(), skipLine(left), checkAfterQuote(left)
		case c == '$' || c == '`':
			return "", "", "has a " + string(c) + ", which a shell would expand: put a backslash before it"
		case c == '\\' && i+1 < len(from):
			i++
			c, known := envEscapes[from[i]]
			if !known {
				return "", "", "has a backslash that not all programs read in the same way: write two, or put the value in single quotes"
			}
			b.WriteByte(c)
		default:
			b.WriteByte(c)
		}
	}
	return "", "", "has no closing quote"
}

// envComment matches the start of a comment after a value.
var envComment = regexp.MustCompile(`[ \t]#`)

// envEscapes are the characters that can follow a backslash in double quotes, and what they mean.
var envEscapes = map[byte]byte{'n': '\n', 'r': '\r', 't': '\t', '\\': '\\', '"': '"', '$': '$', '`': '`'}

// checkAfterQuote returns what is wrong with the rest of the line after a closing quote. Only a
// comment is allowed.
func checkAfterQuote(left string) string {
	tail, _, _ := strings.Cut(left, "\n")
	if tail = strings.TrimSpace(tail); tail != "" && tail[0] != '#' {
		return "has text after its closing quote"
	}
	return ""
}

// skipLine returns what follows the first line of left.
func skipLine(left string) string {
	_, rest, _ := strings.Cut(left, "\n")
	return rest
}
