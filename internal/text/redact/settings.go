package redact

import (
	"bytes"
	"regexp"
	"strings"

	"github.com/fencekv/fencekv/internal/text/lazy"
)

// findAnnounced returns the credentials that a name or the syntax around them announces. The spans may overlap.
func findAnnounced(value []byte) []Span {
	known := roles{}
	spans := findSettings(value, known)
	lower := bytes.ToLower(value)
	for _, f := range forms {
		if !containsAny(lower, f.hints...) {
			continue
		}
		for _, groups := range f.pattern().FindAllSubmatchIndex(value, -1) {
			if span, found := f.secretIn(value, groups, known); found {
				spans = append(spans, span)
			}
		}
	}
	return spans
}

// form is a syntax that has a place for a credential.
type form struct {
	hints []string // each match has one of them, in any case. Looking for them is much faster than the pattern.

	// The credential is the first group without a name that has matched. If there is a group called name, its role
	// decides. Otherwise the role of the form does.
	pattern func() *regexp.Regexp
	role    role
}

// argument matches a word of a shell or a file of configuration, without its quotes.
const argument = `(?:\\"([^"\\\n]+)\\"|"([^"\n]+)"|'([^'\n]+)'|([^\s"'=:{-](?:[^\s"']*[^\s"';])?))`

var forms = []form{
	{ // a private key, also in base64
		hints: []string{"private key", "age-secret-key", "ls0tls1crudjti"}, role: password,
		pattern: lazy.Regexp(`(?s)(-----BEGIN [A-Z0-9 ]*PRIVATE KEY[A-Z ]*-----.*?(?:-----END [A-Z0-9 ]*-----|$)|AGE-SECRET-KEY-1\w+|` +
			`LS0tLS1CRUdJTi(?:BQUklWQVRF|BSU0EgUFJJ|BFQyBQUklW|BPUEVOU1NI)[\w+/=]*)`),
	},
	{ // scheme://user:password@host
		hints: []string{"@"}, role: password,
		pattern: lazy.Regexp(`://[^\s:/@"']*:((?:[^\s/"@]*@)*[^\s/"@]+|[^\s"@\d/][^\s"@]*)@[\w\[/$]`),
	},
	{ // a password that begins like a port and a path, in the URL of a database or a broker
		hints: []string{"@"}, role: password,
		pattern: lazy.Regexp(`\b(?:postgres|mysql|mariadb|redis|mongodb|amqp)[\w+]*://[^\s:/@"']*:(\d+/[^\s"@?]*)@\w`),
	},
	{hints: []string{"@"}, role: password, pattern: lazy.Regexp(`^[\w.-]+:([^\s/]+)@[\w.-]+:\d{2,5}\s*$`)}, // user:password@host:port
	{ // the connection strings of Go's MySQL driver and of Oracle
		hints: []string{"@tcp(", "@unix(", "jdbc:oracle:"}, role: password,
		pattern: lazy.Regexp(`(?:^|[\s"'=])[^\s:/@"'=]*:([^\s"]+)@(?:tcp|unix)\(|jdbc:oracle:\w+:\w+/([^\s@]+)@`),
	},
	{ // https://token@host, but not the name of a user
		hints: []string{"@"}, role: password,
		pattern: lazy.Regexp(`https?://([\w.~%+=-]*[A-Z\d][\w.~%+=-]*)(?::|:x-oauth-basic)?@`),
	},
	{ // the value of a header, whatever its name is
		hints: []string{"bearer "}, role: credential,
		pattern: lazy.Regexp(`(?i:bearer) +([a-z]*[A-Z\d_][\w.~+/=-]*)|^Bearer +(\S+)\s*$`),
	},
	{hints: []string{"basic "}, role: credential, pattern: lazy.Regexp(`\bBasic +([A-Za-z\d+/]{3,}[a-z][A-Z\d][A-Za-z\d+/]{2,}=*)`)},
	{ // --password secret, also as two items of a list
		hints:   nameHints,
		pattern: lazy.Regexp(`(?:^|[\s"'])--?(?P<name>[\w.-]+)(?: +|["'], *|\n *- +)` + argument),
	},
	// the short options of common programs
	{hints: []string{"curl "}, role: password, pattern: lazy.Regexp(`\bcurl (?:.*? )??(?:-[a-zA-Z]*u|--user)[ =]?["']?[^\s:]*:([^\s"']+)`)},
	{hints: []string{"mysql", "mariadb"}, role: password, pattern: lazy.Regexp(`\b(?:mysql|mariadb)[\w-]* (?:.*? )??-p` + argument)},
	{hints: []string{"sshpass ", " login "}, role: password, pattern: lazy.Regexp(`\b(?:sshpass|(?:docker|podman|registry) login) (?:.*? )??-p ?` + argument)},
	{hints: []string{"redis-cli "}, role: password, pattern: lazy.Regexp(`\bredis-cli (?:.*? )??-a ` + argument)},
	{ // a line without an equals sign, as Redis, nginx and Dockerfiles have them
		hints:   nameHints,
		pattern: lazy.Regexp(`(?m)(?:^[ \t]*(?:ENV +|\w+_header +)|\n[ \t]*|^[ \t]+)(?P<name>[\w.-]+)[ \t]+` + argument + `;?[ \t\r]*$`),
	},
	{hints: []string{"requirepass ", "masterauth ", "machine "}, role: password, pattern: lazy.Regexp(`\b(?:requirepass|masterauth|machine \S+\s+login \S+\s+password) +` + argument)},
	{hints: []string{"identified by '", "password '"}, role: password, pattern: lazy.Regexp(`(?i)(?:identified by|password) '([^'\n]+)'`)}, // SQL
	{hints: []string{"</"}, pattern: lazy.Regexp(`<(?P<name>[\w.:-]+)>([^<]+)</`)},                                                         // XML
	{ // a name and a value in two fields, as in the environment of a container
		hints:   []string{"value"},
		pattern: lazy.Regexp(`(?i)\b(?:name|key)"?[:=] *"?(?P<name>[\w.-]+)"?,?\s+"?value"?[:=] *` + argument + `|"(?:name|key)":"(?P<name>[\w.-]+)","value":"((?:[^"\\]|\\.)*)"`),
	},
}

// secretIn returns the credential of a match, unless that is an ordinary setting.
func (f form) secretIn(value []byte, groups []int, known roles) (Span, bool) {
	r := f.role
	for i, name := range f.pattern().SubexpNames() {
		start, end := groups[2*i], groups[2*i+1]
		switch {
		case i == 0, start < 0:
		case name != "":
			r = known.ofSetting(value[start:end])
		default:
			return Span{Start: start, End: end}, r.hides(value[start:end])
		}
	}
	return Span{}, false
}

// nameHints are parts of all names of passwords.
var nameHints = []string{"pass", "pw", "secret", "token", "credential", "auth", "key", "psk"}

// ofSetting is quicker than of, for those who care only about the roles that hide a whole value.
func (known roles) ofSetting(name []byte) role {
	if !containsAny(bytes.ToLower(name), nameHints...) {
		return neutral
	}
	return known.of(name)
}

// findSettings finds the passwords after a colon or an equals sign: in JSON, a file of configuration, a header, a
// connection string or a query.
func findSettings(value []byte, known roles) (spans []Span) {
	for at := 0; at < len(value); at++ {
		if value[at] != ':' && value[at] != '=' {
			continue
		}
		before := bytes.TrimRight(value[max(0, at-maxName):at], " \t\\\"'")
		name := before[bytes.LastIndexFunc(before, isOutsideName)+1:]
		r := known.ofSetting(name)
		if r < related {
			continue
		}
		s := setting{role: r, text: value[at:]}
		if start := max(0, at-maxName) + len(before) - len(name); start > 0 {
			s.opener = value[start-1]
		}
		s.isQuotedName = value[at-1] == '"' || value[at-1] == '\''
		start, end := s.findValue()
		if r.hides(s.text[start:end]) {
			spans = append(spans, Span{Start: at + start, End: at + end})
			at += end - 1
		}
	}
	return spans
}

// setting is a place in a value where the name of a password ends.
type setting struct {
	role         role
	opener       byte // what stands before the name, or 0
	isQuotedName bool
	text         []byte // from the colon or equals sign on
}

var (
	// enclosedValue matches a value whose syntax shows its end: a string, also within another, a list, a block, or
	// the braces of ODBC.
	enclosedValue = lazy.Regexp(`^(?::|=>?)(?:\s*(?:"((?:[^"\\\n]|\\.)*)"|\\+"(.*?)\\+"|'([^'\n]*)'|(\[[^\]]*\]?))|` +
		`[ \t]+[|>][-+]?\r?((?:\n[ \t]+.*)+)|\r?((?:\n[ \t]*- .*)+)|\{([^{}"\n]+)\}(?:;|$))`)
	// beginsObject doesn't match {noop}secret, as Spring writes a password.
	beginsObject = lazy.Regexp(`^\{(?:[^\w]|$|[\w-]+ *[:=])`)
	// scheme stays visible before a token.
	scheme = lazy.Regexp(`^(?i:bearer|basic|token|digest|api-?key)(?: +|%20)`)
	// nextSetting matches where a value ends, because another setting or the rest of a command begins.
	nextSetting = lazy.Regexp(`[&;,] ?[\w.-]+(?: [\w.-]+)*=|;?\s*$|\s+(?:[\w.-]+=|--?\w|\.?/|[#|>\\]|&&)`)
	endOfLine   = lazy.Regexp(`\s+#|[,;]?\s*$`)
)

// findValue returns the bounds of the value in s.text. They are equal if there is none.
func (s setting) findValue() (start, end int) {
	groups := enclosedValue().FindSubmatchIndex(s.text)
	for i := 2; i < len(groups); i += 2 {
		if groups[i] >= 0 {
			return groups[i], groups[i+1]
		}
	}
	rest := bytes.TrimLeft(s.text[1:], " \t")
	isSpaced := len(rest) < len(s.text)-1
	isAssignment := s.text[0] == '='
	prefix := scheme().Find(rest)
	rest = rest[len(prefix):]
	start = len(s.text) - len(rest)
	rest, _, _ = bytes.Cut(rest[:min(len(rest), maxBareValue)], []byte("\n"))
	switch {
	case beginsObject().Match(rest[:min(len(rest), maxName)]): // the settings inside count
		return 0, 0
	case bytes.HasPrefix(rest, []byte("= ")): // an operator of a template
		return 0, 0
	case s.isQuotedName: // a number or a boolean of JSON
		rest = cutAtAny(rest, ",}]")
	case s.opener == '"', s.opener == '\'': // as in curl -H 'Name: value'
		rest = bytes.TrimSuffix(cutAtAny(rest, string(s.opener)), []byte(`\`))
	case s.opener == '?', s.opener == '&':
		rest = cutAtAny(rest, "& \"'")
	case !isAssignment && !isSpaced && strings.IndexByte(":/", s.opener) >= 0: // a part of an ARN, or the tag of an image
		return 0, 0
	}
	if isAssignment && !isSpaced {
		return start, start + len(cutAt(rest, nextSetting()))
	}
	return start, start + len(cutAt(rest, endOfLine()))
}

// maxBareValue limits the search for the end of a value without quotes, so that a long line of settings stays quick.
const maxBareValue = 16 << 10

func cutAtAny(text []byte, ends string) []byte {
	if end := bytes.IndexAny(text, ends); end >= 0 {
		return text[:end]
	}
	return text
}

func cutAt(text []byte, end *regexp.Regexp) []byte {
	if at := end.FindIndex(text); at != nil {
		return text[:at[0]]
	}
	return text
}

func isOutsideName(r rune) bool { return !inWord(r) && !strings.ContainsRune("_-.", r) }
