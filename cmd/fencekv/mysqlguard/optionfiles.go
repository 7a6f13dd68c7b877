package mysqlguard

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/internal/text/lazy"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// clientNames matches the programs of MySQL and MariaDB that log in. None of them reads MYSQL_USER, and all
// prefer an option file to MYSQL_PWD.
const clientNames = `mysql|mariadb|mysql(?:dump|pump|import|admin|check|binlog|show|slap|sh)|mariadb-(?:dump|import|admin|check|binlog|show|slap)`

var (
	// clientCall matches a client and its arguments in a line for a shell.
	clientCall = lazy.Regexp(`(?:^|[\s;&|(/'"` + "`" + `])(?:` + clientNames + `)(?:$|[;&|)\n]|[ \t]([^;&|\n]*))`)
	userFlag   = lazy.Regexp(`(?:^|\s)(?:-u\s*|--user[=\s]+)(\S+)`)
	fileFlag   = lazy.Regexp(`--defaults-(extra-)?file=("[^"]*"|'[^']*'|\S+)`)
	// variableUse matches $NAME, ${NAME}, and the forms that differ only if the variable is empty.
	variableUse = lazy.Regexp(`^\$(?:(\w+)|\{(\w+)(?::?[-?][^}]*)?\})$`)
)

// OtherLogins returns a warning for each way in which the clients of MySQL and MariaDB, started by a command,
// would log in with an account that can write without the lock. It reads only the names of accounts.
// The command gets the holder's account in variables, which have the form NAME=VALUE.
func (d *Database) OtherLogins(command, variables []string, holder Account, s Status) (warnings []string) {
	line := asLine(command)
	calls := clientCall().FindAllStringSubmatch(line, -1)
	if len(calls) == 0 { // it may be a script that calls one
		calls = [][]string{{"", ""}}
	}
	for _, call := range calls {
		var logins []login
		for _, flag := range userFlag().FindAllStringSubmatch(call[1], -1) {
			logins = append(logins, login{d.expandUser(flag[1], line, variables), "the command line"})
		}
		if logins == nil {
			logins = d.loginsOf(call[1])
		}
		for _, l := range logins {
			if l.user == "" || l.user != holder.User && s.canWrite(l.user) {
				warnings = appendNew(warnings, fmt.Sprintf("Clients such as mariadb and mysqldump ignore MYSQL_USER. Because of %s, they would log in as %s, "+
					`without the fence. Start them with --no-defaults -u "$MYSQL_USER".`, l.cause, cmp.Or(l.user, "another account")))
			}
		}
	}
	return warnings
}

// asLine joins a command. It keeps the path of an option file together, as a line for a shell would.
func asLine(command []string) string {
	words := slices.Clone(command)
	for i, word := range words {
		if flag, path, ok := strings.Cut(word, "="); ok && strings.HasPrefix(flag, "--defaults-") {
			words[i] = flag + `="` + path + `"`
		}
	}
	return strings.Join(words, " ")
}

// login is an account that a client would use.
type login struct {
	user  string // empty if it is not known
	cause string
}

// expandUser returns the account that a word of a line stands for, or nothing if only the shell can know.
func (d *Database) expandUser(word, line string, variables []string) string {
	if strings.HasPrefix(strings.TrimLeft(word, `"\`), "`") {
		return ""
	}
	word = strings.Trim(word, `"'\)`+"`")
	if !strings.ContainsAny(word, "$`") {
		return word
	}
	found := variableUse().FindStringSubmatch(word)
	if found == nil {
		return ""
	}
	name := found[1] + found[2]
	if regexp.MustCompile(`(^|[^\w-])` + name + `=`).MatchString(line) { // the line sets it
		return ""
	}
	for _, variable := range slices.Backward(variables) {
		if value, ok := strings.CutPrefix(variable, name+"="); ok {
			return value
		}
	}
	return d.env(name)
}

// loginsOf returns the accounts of a client whose arguments name none.
func (d *Database) loginsOf(arguments string) []login {
	files := optionFiles{groups: regexp.MustCompile(`(?i)^(client|client-server|client-mariadb|mariadb-client|` + clientNames + `)(` +
		regexp.QuoteMeta(d.env("MYSQL_GROUP_SUFFIX")) + `)?$`), logins: map[string]login{}}
	for _, path := range d.optionPaths(arguments) {
		files.read(path, 0)
	}
	var logins []login
	for _, group := range files.order {
		logins = append(logins, files.logins[group])
	}
	if _, hasUser := files.logins["client"]; !hasUser && systemUser() != "" {
		if files.helpsLogin != "" {
			logins = append(logins, login{systemUser(), files.helpsLogin})
		} else if d.settings.socket != "" { // where the server may trust the user of the operating system
			logins = append(logins, login{systemUser(), "the socket"})
		}
	}
	// MySQL's clients read this encrypted file even with --no-defaults.
	if path := cmp.Or(d.env("MYSQL_TEST_LOGIN_FILE"), filepath.Join(d.env("HOME"), ".mylogin.cnf")); isFile(path) {
		logins = append(logins, login{"", path})
	}
	return logins
}

// optionPaths returns the files that a client reads, in its order.
func (d *Database) optionPaths(arguments string) []string {
	if strings.Contains(arguments, "--no-defaults") {
		return nil
	}
	paths := []string{"/etc/my.cnf", "/etc/mysql/my.cnf"}
	if home := cmp.Or(d.env("MARIADB_HOME"), d.env("MYSQL_HOME")); home != "" {
		paths = append(paths, filepath.Join(home, "my.cnf"))
	}
	if found := fileFlag().FindStringSubmatch(arguments); found != nil {
		path := os.Expand(strings.Trim(found[2], `"'`), d.env)
		if rest, ok := strings.CutPrefix(path, "~/"); ok {
			path = filepath.Join(d.env("HOME"), rest)
		}
		if found[1] == "" {
			return []string{path}
		}
		paths = append(paths, path)
	}
	if home := d.env("HOME"); home != "" {
		paths = append(paths, filepath.Join(home, ".my.cnf"))
	}
	return paths
}

// optionFiles is what files such as ~/.my.cnf say about logins.
type optionFiles struct {
	groups     *regexp.Regexp   // that clients read
	logins     map[string]login // the last one of each group
	order      []string         // the keys of logins
	helpsLogin string           // a file with a password or a socket, which may fit the user of the operating system
	count      int              // of the files that were read
}

// read skips a file that it can't read, as the clients do.
func (f *optionFiles) read(path string, depth int) {
	const maxDepth, maxFiles = 10, 1000
	if f.count++; depth > maxDepth || f.count > maxFiles || !isFile(path) { // reading a pipe would take its text from the command
		return
	}
	text, err := textfile.ReadBytes(path, textfile.MaxSettings)
	if err != nil {
		return
	}
	var group string
	for line := range strings.Lines(strings.TrimPrefix(string(text), "\ufeff")) {
		line = strings.TrimSpace(line)
		if dir, ok := strings.CutPrefix(line, "!includedir"); ok {
			entries, _ := os.ReadDir(strings.TrimSpace(dir))
			for _, entry := range entries {
				if strings.HasSuffix(entry.Name(), ".cnf") {
					f.read(filepath.Join(strings.TrimSpace(dir), entry.Name()), depth+1)
				}
			}
		} else if other, ok := strings.CutPrefix(line, "!include"); ok {
			f.read(strings.TrimSpace(other), depth+1)
		} else if name, ok := strings.CutPrefix(line, "["); ok {
			name, _, _ = strings.Cut(name, "]")
			group = strings.ToLower(strings.TrimSpace(name))
		} else if f.groups.MatchString(group) {
			f.addOption(path, group, line)
		}
	}
}

func (f *optionFiles) addOption(path, group, line string) {
	line, _, _ = strings.Cut(line, "#")
	name, value, _ := strings.Cut(line, "=")
	value = unquote(strings.TrimSpace(value), `"'`)
	switch name = strings.TrimPrefix(simplify(strings.TrimSpace(name)), "loose"); {
	case name == "user" && value != "":
		f.logins[group], f.order = login{value, path}, appendNew(f.order, group)
	case name == "password", name == "host" && value == "localhost", name == "protocol" && strings.EqualFold(value, "socket"):
		f.helpsLogin = path
	}
}

func isFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}

// canWrite reports whether an account with this name may be able to change a table without the lock. A role
// has no host, and the status doesn't say who has it.
func (s Status) canWrite(user string) bool {
	isUser := func(account string) bool {
		return strings.HasPrefix(account, user+"@") || !strings.Contains(account, "@")
	}
	return s.roleWrites || slices.ContainsFunc(s.Administrators, isUser) ||
		slices.ContainsFunc(s.Tables, func(t Table) bool { return slices.ContainsFunc(t.Writers, isUser) })
}
