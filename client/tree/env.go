package tree

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/fencekv/fencekv/internal/text/lazy"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// envSlash stands for a slash in a name.
const envSlash = "__"

var (
	// envVariable matches the names that all programs accept.
	envVariable = lazy.Regexp(`^[A-Za-z_][A-Za-z0-9_]*$`)
	// envUnquoted matches values that need no quotes.
	envUnquoted = lazy.Regexp(`^[A-Za-z0-9_./:@,+-]*$`)
	// envReference matches what python-dotenv replaces by a variable, in any quotes.
	envReference = lazy.Regexp(`\$\{[^}:]*(:-[^}]*)?\}`)
)

func writeEnv(t Tree) ([]byte, error) {
	return writeLines(t, func(key string, v Value) (string, error) {
		name := strings.ReplaceAll(key, "/", envSlash)
		switch {
		case !envVariable().MatchString(name):
			return "", errors.New("cannot be a name in .env, which has only letters, digits and underscores, and no digit at first")
		case strings.ReplaceAll(name, envSlash, "/") != key:
			return "", errors.New("cannot be a name in .env, where two underscores stand for a slash")
		}
		if err := checkPlainText(v, ".env"); err != nil {
			return "", err
		}
		value, err := envQuote(v.Text())
		return name + "=" + value, err
	})
}

// envShellEscaper escapes what sh would read differently in double quotes. A carriage return needs an
// escape, because Parse takes it for the end of a line.
var envShellEscaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "$", `\$`, "`", "\\`", "\r", `\r`)

// envQuote returns s in a form that Parse and sh read as s. Where it can, it avoids escapes, because
// python-dotenv and Node.js agree with sh on none.
func envQuote(s string) (string, error) {
	switch {
	case envUnquoted().MatchString(s):
		return s, nil
	case strings.ContainsRune(s, 0):
		return "", errors.New("has a NUL byte, which no variable can have")
	case !strings.ContainsAny(s, "'\r"):
		return "'" + s + "'", nil
	}
	return `"` + envShellEscaper.Replace(s) + `"`, nil
}

// EnvWarnings names the values of t that sh, python-dotenv or Node.js may read differently from a .env
// file. Parse reads all of them back exactly.
func EnvWarnings(t Tree) (warnings []string) {
	for _, key := range t.Keys() {
		if doubt := envDoubt(t[key].Text()); doubt != "" {
			warnings = append(warnings, textfile.Quote(key)+" has "+doubt)
		}
	}
	if more := len(warnings) - mostNamed; more > 0 {
		warnings = append(warnings[:mostNamed], fmt.Sprintf("and %d more", more))
	}
	return warnings
}

func envDoubt(s string) string {
	switch special := strings.IndexAny(s, "\"$`\\"); {
	case strings.ContainsRune(s, '\r'):
		return `a carriage return. It is written as \r, which sh and Node.js don't read back`
	case envReference().MatchString(s):
		return "${...}. sh keeps it, but python-dotenv replaces it by a variable"
	case strings.Contains(s, `\\`) || strings.HasSuffix(s, `\`):
		return "two backslashes, or ends in one. sh keeps them, but python-dotenv may take them for an escape"
	case special >= 0 && strings.Contains(s, "'"):
		return fmt.Sprintf("both ' and %c. It is escaped for sh, which python-dotenv and Node.js may read differently", s[special])
	}
	return ""
}

// checkPlainText returns an error if a format that has only text can't hold v. A null is empty there.
func checkPlainText(v Value, format string) error {
	switch {
	case v.ContentType != "" && !v.isNull():
		return fmt.Errorf("has the content type %s, but %s can only hold plain text, no lists and no types", v.ContentType, format)
	case !utf8.Valid(v.Data):
		return fmt.Errorf("is binary, but %s can only hold text", format)
	}
	return nil
}

// mostNamed is how many keys an error or the warnings name.
const mostNamed = 20

// writeLines writes a format with one line for each key. Its error names the keys for which line fails.
func writeLines(t Tree, line func(key string, v Value) (string, error)) ([]byte, error) {
	var b bytes.Buffer
	var refused []error
	for _, key := range t.Keys() {
		text, err := line(key, t[key])
		if err != nil {
			refused = append(refused, fmt.Errorf("%s %w", key, err))
		}
		b.WriteString(text + "\n")
	}
	if more := len(refused) - mostNamed; more > 0 {
		refused = append(refused[:mostNamed], fmt.Errorf("and %d more", more))
	}
	if refused != nil {
		return nil, fmt.Errorf("%w\nUse another format, such as YAML or JSON", errors.Join(refused...))
	}
	return b.Bytes(), nil
}
