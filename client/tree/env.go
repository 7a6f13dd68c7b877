package tree

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"
)

// envSlash stands for a slash in a name.
const envSlash = "__"

var (
	// envVariable matches the names that all programs accept.
	envVariable = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`)
	// envUnquoted matches values that need no quotes.
	envUnquoted = regexp.MustCompile(`^[A-Za-z0-9_./:@,+-]*$`)
	// envReference matches what python-dotenv replaces by a variable, in any quotes.
	envReference = regexp.MustCompile(`\$\{[^}:]*(:-[^}]*)?\}`)
)

func writeEnv(t Tree) ([]byte, error) {
	return writeLines(t, func(key string, v Value) (string, error) {
		name := strings.ReplaceAll(key, "/", envSlash)
		switch {
		case !envVariable.MatchString(name):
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

// envQuote returns s in a form that sh, python-dotenv and Node.js all read as s. They agree on no
// escape, so a value must fit between one kind of quotes as it is.
func envQuote(s string) (string, error) {
	switch {
	case envUnquoted.MatchString(s):
		return s, nil
	case strings.ContainsRune(s, 0):
		return "", errors.New("has a NUL byte, which no variable can have")
	case strings.ContainsRune(s, '\r'):
		return "", errors.New("has a carriage return, which Node.js and python-dotenv would not keep")
	case envReference.MatchString(s):
		return "", errors.New("has ${...}, which python-dotenv would replace by a variable")
	case strings.Contains(s, `\\`) || strings.HasSuffix(s, `\`):
		return "", errors.New("has two backslashes or ends in one, which python-dotenv would take for an escape")
	case !strings.Contains(s, "'"):
		return "'" + s + "'", nil
	}
	if i := strings.IndexAny(s, "\"$`\\"); i >= 0 {
		return "", fmt.Errorf("has both ' and %c, and sh, python-dotenv and Node.js agree on no way to quote that", s[i])
	}
	return `"` + s + `"`, nil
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

// writeLines writes a format with one line for each key. Its error names the keys for which line fails.
func writeLines(t Tree, line func(key string, v Value) (string, error)) ([]byte, error) {
	const mostNamed = 20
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
