package mysqlguard

import (
	"fmt"
	"regexp"
	"strings"
)

// literal returns text as a constant of SQL. All but plain text is written in hexadecimal, so that no
// mode, encoding, terminal or migration tool gives a character another meaning.
func literal(text string) string {
	if strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r > '~' || strings.ContainsRune(`'\$;?:{}`, r) }) {
		return fmt.Sprintf("_utf8mb4 X'%X'", text)
	}
	return "'" + text + "'"
}

func identifier(name string) string { return "`" + strings.ReplaceAll(name, "`", "``") + "`" }

// unquote removes one of these quotes from around a name.
func unquote(name, quotes string) string {
	if len(name) < 2 || name[0] != name[len(name)-1] || !strings.Contains(quotes, name[:1]) {
		return name
	}
	return strings.ReplaceAll(name[1:len(name)-1], name[:1]+name[:1], name[:1])
}

// parseTable reads TABLE or DATABASE.TABLE. A name with a dot or a backtick needs backticks, as in SQL.
func parseTable(text string) (schema, name string, err error) {
	const part = "([^.`]+|`(?:[^`]|``)+`)"
	found := regexp.MustCompile(`^(?:` + part + `\.)?` + part + `$`).FindStringSubmatch(text)
	if found == nil {
		return "", "", fmt.Errorf("%q is not the name of a table\nWrite DATABASE.TABLE, with backticks around a name that has a dot", text)
	}
	return unquote(found[1], "`"), unquote(found[2], "`"), nil
}

// grantee is an account, or without a host a role or an account for all hosts.
type grantee struct{ user, host string }

func parseAccount(text string) (grantee, error) {
	user, host := text, ""
	if at := strings.LastIndex(text, "@"); at >= 0 {
		user, host = text[:at], text[at+1:]
	}
	g := grantee{unquote(user, "`'\""), strings.ToLower(unquote(host, "`'\""))}
	if g.user == "" {
		return g, fmt.Errorf("%q is not the name of an account\nWrite USER@HOST, or the name of a role", text)
	}
	return g, nil
}

func (g grantee) String() string { return strings.TrimSuffix(g.user+"@"+g.host, "@") }

func (g grantee) quoted() string {
	if g.host == "" {
		return identifier(g.user)
	}
	return identifier(g.user) + "@" + identifier(g.host)
}
