package tree

import (
	"strings"

	"github.com/fencekv/fencekv/internal/text/lazy"
)

// envVariables has the values that the lines of a .env file have set so far. If it is nil, variables stay text.
type envVariables map[string]string

// maxExpanded is more than any store accepts as a value. Each line could otherwise multiply the one before.
const maxExpanded = 4 << 20

// leadingVariable matches $NAME or ${NAME} at the start of a text.
var leadingVariable = lazy.Regexp(`^\$(?:([A-Za-z_]\w*)|\{([A-Za-z_][\w.-]*)\})`)

// expand returns a value without quotes with its variables replaced, or what is wrong with it.
func (known envVariables) expand(value string) (_, problem string) {
	var b strings.Builder
	for {
		i := strings.IndexByte(value, '$')
		if i < 0 {
			return b.String() + value, ""
		}
		b.WriteString(value[:i])
		length, problem := known.writeNext(&b, value[i:])
		if problem != "" {
			return "", problem
		}
		value = value[i+length:]
	}
}

// writeNext writes what the dollar sign at the start of text stands for, and returns how much of text that was.
// A problem doesn't name the variable, because $word may be the end of a password.
func (known envVariables) writeNext(b *strings.Builder, text string) (length int, problem string) {
	match := leadingVariable().FindStringSubmatch(text)
	if known == nil || match == nil && !strings.HasPrefix(text, "${") {
		b.WriteByte('$')
		return 1, ""
	}
	if match == nil {
		return 0, "has a variable in another form than ${NAME} or $NAME. Write its value, or put the text in single quotes"
	}
	value, isSet := known[match[1]+match[2]]
	switch {
	case !isSet:
		return 0, "has a variable that no earlier line sets. Set it there, or put the text in single quotes"
	case b.Len()+len(value) > maxExpanded:
		return 0, "is longer than any store accepts when its variables are replaced"
	}
	b.WriteString(value)
	return len(match[0]), ""
}
