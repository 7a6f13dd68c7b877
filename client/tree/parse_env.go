package tree

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/internal/text/lazy"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// parseEnv reads lines of the form NAME=value. Text in single quotes is taken literally, and text in
// double quotes can have escapes. A variable such as ${HOME} stays text, unless p.expand is set.
// It refuses what only a shell can read, and what dotenv libraries read in different ways.
func (p *parser) parseEnv(text []byte) {
	if !p.checkLines(text, "#") {
		return
	}
	var known envVariables
	if p.expand {
		known = envVariables{}
	}
	for rest, line := string(text), 1; rest != "" && !p.stopped; {
		left := p.addEnvStatement(line, rest, known)
		line += strings.Count(rest[:len(rest)-len(left)], "\n")
		rest = left
	}
}

// addEnvStatement adds the variable that text begins with, if any, and returns the lines after it.
func (p *parser) addEnvStatement(line int, text string, known envVariables) (left string) {
	statement, next, _ := strings.Cut(text, "\n")
	if trimmed := strings.TrimSpace(statement); trimmed == "" || trimmed[0] == '#' {
		return next
	}
	before, _, assigned := strings.Cut(statement, "=")
	name := envName().FindStringSubmatch(strings.TrimSpace(before))
	if !assigned || name == nil {
		if invisible := textfile.FindInvisible(before); invisible != "" {
			p.fail(line, "the name has %s. Delete it", invisible)
		} else {
			p.fail(line, "must be NAME=value")
		}
		return next
	}
	value, left, problem := parseEnvValue(text[len(before)+1:], known)
	if problem != "" {
		p.fail(line, "%s %s", name[1], problem)
		// The other lines of the value must not become names, which messages quote.
		if problem == envUnclosed {
			return ""
		}
		return skipLine(text[len(envQuoted().FindString(text)):])
	}
	if known != nil {
		known[name[1]] = value
	}
	p.add(line, strings.ReplaceAll(name[1], envSlash, "/"), Value{Data: []byte(value)})
	return left
}

var envName = lazy.Regexp(`^(?:export[ \t]+)?([A-Za-z0-9_.-]+)$`)

// envQuoted matches a statement up to the quote that closes its value.
var envQuoted = lazy.Regexp(`^[^=]*=[ \t]*(?s:'[^']*'|"(?:[^"\\]|\\.)*")`)

// envShellSyntax matches what people write for a shell in a value without quotes. A lone quote, as in it's, is no
// valid shell, and nobody escapes the d of C:\dir.
var envShellSyntax = []func() *regexp.Regexp{
	lazy.Regexp("`.*`|\\$\\("),         // a command
	lazy.Regexp(`\\([^\pL\pN./_-]|$)`), // an escape
	lazy.Regexp(`(;|&&|\|\|)[ \t]`),    // a second statement
	lazy.Regexp(`^[^;]*;$`),            // the end of a statement, and not of a list such as Server=h;Port=1;
}

var (
	envInnerQuotes = lazy.Regexp(`".*"|'.*'`)
	envCollection  = lazy.Regexp(`^(\[.*\]|\{.*\})$`)
)

// isForShell reports whether a value without quotes may have been written for a shell, which reads it in another way
// than dotenv libraries. A shell would also drop the quotes of ["a","b"], but nobody writes a list to have it broken.
func isForShell(value string) bool {
	isCollection := envCollection().MatchString(value)
	if isCollection && json.Valid([]byte(value)) {
		return false
	}
	if !isCollection && envInnerQuotes().MatchString(value) {
		return true
	}
	return slices.ContainsFunc(envShellSyntax, func(syntax func() *regexp.Regexp) bool { return syntax().MatchString(value) })
}

const envUnclosed = "has no closing quote, or the file is cut off"

// parseEnvValue reads a value, which can have several lines if it is quoted. It returns the lines
// after it in left, and in problem what is wrong with it.
func parseEnvValue(from string, known envVariables) (value, left, problem string) {
	if trimmed := strings.TrimLeft(from, " \t"); strings.HasPrefix(trimmed, "'") || strings.HasPrefix(trimmed, `"`) {
		from = trimmed
	}
	switch {
	case strings.HasPrefix(from, "'"):
		value, left, closed := strings.Cut(from[1:], "'")
		if !closed {
			return "", "", envUnclosed
		}
		return value, skipLine(left), checkAfterQuote(left)
	case !strings.HasPrefix(from, `"`):
		value, left, _ = strings.Cut(from, "\n")
		if i := envComment().FindStringIndex(value); i != nil {
			value = value[:i[0]]
		}
		value = strings.TrimSpace(value)
		if invisible := textfile.InvisibleEdge(value); invisible != "" {
			return "", "", "has " + invisible + ". Delete it, or put the value in single quotes"
		}
		if strings.HasPrefix(value, "“") || strings.HasPrefix(value, "‘") {
			return "", "", "begins with a curly quote. Type straight quotes instead"
		}
		if isForShell(value) {
			return "", "", "has a character with a special meaning in a shell: put the value in single quotes"
		}
		value, problem = known.expand(value)
		return value, left, problem
	}
	var b strings.Builder
	var hasBacktick bool
	var hasEscape, hasBackslash bool // the latter begins no escape, and is part of the value
	for i := 1; i < len(from); i++ {
		switch c := from[i]; {
		case c == '"':
			left = from[i+1:]
			return b.String(), skipLine(left), checkAfterQuote(left)
		case c == '`' && !hasBacktick: // one alone is no command
			hasBacktick = true
			b.WriteByte(c)
		case c == '`' || strings.HasPrefix(from[i:], "$("):
			return "", "", "has a " + string(c) + " that begins a command in a shell: put a backslash before it"
		case c == '$':
			length, problem := known.writeNext(&b, from[i:])
			if problem != "" {
				return "", "", problem
			}
			i += length - 1
		case c == '\\' && i+1 < len(from):
			i++
			if meant, isEscape := envEscapes[from[i]]; isEscape {
				hasEscape = true
				b.WriteByte(meant)
			} else {
				hasBackslash = true
				b.WriteString(from[i-1 : i+1])
			}
			// A value with both, such as "C:\Users\new", has an escape that nobody meant.
			isMixed := hasEscape && hasBackslash
			if isMixed || strings.IndexByte(envDisputedEscapes, from[i]) >= 0 {
				return "", "", "has a backslash that not all programs read in the same way: write two, or put the value in single quotes"
			}
		default:
			b.WriteByte(c)
		}
	}
	return "", "", envUnclosed
}

// envComment matches the start of a comment after a value.
var envComment = lazy.Regexp(`[ \t]#`)

// envEscapes are the characters that can follow a backslash in double quotes, and what they mean.
var envEscapes = map[byte]byte{'n': '\n', 'r': '\r', 't': '\t', '\\': '\\', '"': '"', '$': '$', '`': '`'}

// envDisputedEscapes are the characters that only some readers take for an escape after a backslash.
const envDisputedEscapes = "abfv'\n"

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
