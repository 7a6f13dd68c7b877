package redact

import (
	"bytes"
	"encoding/base64"
	"iter"
	"regexp"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/internal/text/lazy"
)

// look says how much a word resembles a credential.
type look int

const (
	ordinary  look = iota
	ambiguous      // a commit, a UUID or a short random word: a credential only where a name suggests one
	random         // a credential, unless a name says that it is public
	issued         // it has the prefix that its issuer gives to credentials
)

// The lengths from which a word can have a look.
const (
	minAmbiguous  = 8
	minRandom     = 16 // with letters of both cases
	minSingleCase = 20
	minRandomHex  = 32
	commitLength  = 40
)

var (
	// issuedToken needn't know every issuer, because most tokens also look random.
	issuedToken = lazy.Regexp(`^(?:[sr]k_(?:live|test)_|whsec_|gh[pousr]_|github_pat_|gl(?:pat|rt|dt)-|xox[a-z]-|xapp-|sk-(?:proj|ant|live)-|shp(?:at|ss)_|` +
		`do[por]_v1_|hv[sb]\.|fkv_\w{12}|dapi[\da-f]{32}|(?:key|token|sdk)-[\da-f-]{32}|AIza[\w-]{20}|A[KS]IA[A-Z\d]{16}|SG\.[\w-]{16}|eyJ[\w-]+\.[\w-]+\.)`)
	// publicText is random, and is meant to be seen: certificates, public keys, digests and embedded images.
	publicText = lazy.Regexp(`-----BEGIN [A-Z\d ]*(?:CERTIFICATE|PUBLIC KEY|CRL|PARAMETERS)[A-Z ]*-----(?:[\w\s+/=\\]*)-----END|` +
		`\b(?:ssh-(?:rsa|ed25519)|ecdsa-sha2-\w+) AAAA[\w+/=]+|\bage1[a-z\d]{58}|\b(?:pk_live_|pk_test_|price_1)\w+|\b(?i:sha-?\d{1,3})[-:/=][\w+/=]+|\bdata:(?:image|font)/[\w.+-]+;base64,[\w+/=]+`)
	publicHints = []string{"-----BEGIN", " AAAA", "age1", "pk_", "price_", "sha", "SHA", "data:"}

	isUUID = lazy.Regexp(`(?i)^[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}$`)
	isULID = lazy.Regexp(`^0[\dA-HJKMNP-TV-Z]{25}$`)
	// isGrouped matches a key that is meant to be typed, such as that of a license.
	isGrouped = lazy.Regexp(`^[A-Za-z\d]{4,6}(?:-[A-Za-z\d]{4,6}){3,}$`)
	// isDotted matches the name of a host or a file.
	isDotted = lazy.Regexp(`^[a-z\d_.*-]+\.[a-z]{2,12}\d?$`)
	// isGenerated matches a password with punctuation, which would otherwise fall into short words.
	isGenerated = lazy.Regexp(`^[\w!#$%^&*()@?~+=.-]{10,128}$`)
	isLine      = lazy.Regexp(`^[ -~]{32,128}$`)
	// endOfWebhook matches the last segment of a service's webhook, which can be too short for a look.
	endOfWebhook = lazy.Regexp(`(?://hooks\.[\w.-]+(?:/[\w-]+){2,}?|/webhooks/\d+)/([\w-]*[A-Z\d][\w-]*)/?(?:$|[\s"'?])`)
)

// findByLook returns the words of a value that look like credentials.
func findByLook(key string, value []byte) (spans []Span) {
	if isGeneratedPassword(roleOf(key), bytes.TrimSpace(value)) {
		return []Span{{End: len(value), ByLook: true}}
	}
	spans = findShortPassword(key, value)
	text := withoutPublicText(value)
	s := surroundings{key: []byte(key), text: text, known: roles{}}
	for w := range wordsOf(text) {
		if s.isCredential(w) {
			spans = append(spans, Span{Start: w.start, End: w.end, ByLook: true})
		}
	}
	if bytes.Contains(text, []byte("hooks")) {
		for _, at := range endOfWebhook().FindAllSubmatchIndex(text, -1) {
			spans = append(spans, Span{Start: at[2], End: at[3], ByLook: true})
		}
	}
	return spans
}

// shortPasswords have too few characters for a look, and names that settings have too. So they need both a name and
// a form.
var shortPasswords = []struct{ name, value func() *regexp.Regexp }{
	{lazy.Regexp(`(?:^|[_/])pin$`), lazy.Regexp(`^(\d{4,12})\s*$`)},
	{ // user:password, but no URL and no host with a port
		lazy.Regexp(`(?:^|[_/])(?:auth|login|user_?info)$`),
		lazy.Regexp(`^[\w.@+-]+:(\d{6,}|\d*[^\s\d/]\S*)\s*$`),
	},
}

func findShortPassword(key string, value []byte) []Span {
	name := inSnakeCase(key)
	for _, p := range shortPasswords {
		if !p.name().MatchString(name) {
			continue
		}
		if at := p.value().FindSubmatchIndex(value); at != nil {
			return []Span{{Start: at[2], End: at[3], ByLook: true}}
		}
	}
	return nil
}

func isGeneratedPassword(r role, text []byte) bool {
	if r == public || !bytes.ContainsAny(text, "!#$^&*?") {
		return false
	}
	if !isGenerated().Match(text) {
		// Patterns and templates have brackets and spaces too, so those count only where a name suggests a credential.
		return r >= suggestive && isLine().Match(text) && isScrambled(text)
	}
	joined := bytes.Join(bytes.FieldsFunc(text, isOutsideRun), nil)
	if measure(joined).isMixed() {
		return lookOfRun(joined) != ordinary
	}
	return bytes.ContainsAny(text, "!#^") && lookOfRun(joined) == random // but no query or formula
}

// isScrambled reports whether text has many different characters, and no words.
func isScrambled(text []byte) bool {
	distinct := len(slices.Compact(slices.Sorted(slices.Values(text))))
	m := measure(text)
	return 2*distinct > len(text) && m.isMixed() && 3*m.inWords < m.upper+m.lower
}

// withoutPublicText returns a value with spaces in place of its public text.
func withoutPublicText(value []byte) []byte {
	if !containsAny(value, publicHints...) {
		return value
	}
	return publicText().ReplaceAllFunc(value, func(match []byte) []byte { return bytes.Repeat([]byte(" "), len(match)) })
}

// word is a part of a value that is judged as one.
type word struct {
	start, end int
	address    []byte // the host and the path before it, if it is a segment of a path
}

// wordsOf yields the words that could be credentials. A slash belongs to a word, as in base64, except in a path.
func wordsOf(text []byte) iter.Seq[word] {
	return func(yield func(word) bool) {
		for start, end := 0, 0; start < len(text); start = end + 1 {
			for end = start; end < len(text) && isInToken(text[end]); {
				end++
			}
			field := text[start:end]
			if len(field) < minAmbiguous {
				continue
			}
			if !isPath(field) {
				if !yield(word{start: start, end: end + padding(text[end:])}) {
					return
				}
				continue
			}
			at := start
			for segment := range bytes.SplitSeq(field, []byte("/")) {
				if !yield(word{at, at + len(segment), text[max(start, at-maxAddress):at]}) {
					return
				}
				at += len(segment) + 1
			}
		}
	}
}

// maxAddress is how much of a URL counts before one of its segments.
const maxAddress = 128

// beginsPath matches the first segment of a path: a host, a port, or a word in lower case.
var beginsPath = lazy.Regexp(`^(?://|/?(?:[\w-]*\.[\w.-]*|[a-z_-]{3,}|\d{2,5})/)`)

func isPath(field []byte) bool { return bytes.IndexByte(field, '/') >= 0 && beginsPath().Match(field) }

// padding counts the equals signs that end a word in base64.
func padding(rest []byte) int {
	after := bytes.TrimLeft(rest[:min(len(rest), 3)], "=")
	if len(after) > 0 && isInToken(after[0]) {
		return 0
	}
	return min(len(rest), 3) - len(after)
}

// isInFilePath reports whether a word is in a path that has no host or port.
func (w word) isInFilePath() bool {
	if len(w.address) == 0 || isDigit(w.address[0]) {
		return false
	}
	return !containsAny(w.address, "//", ".")
}

// surroundings judges the words of one value.
type surroundings struct {
	key, text []byte
	known     roles
}

func (s surroundings) isCredential(w word) bool {
	found := lookOf(s.text[w.start:w.end])
	if found == random && w.isInFilePath() && !measure(s.text[w.start:w.end]).isMixed() {
		found = ambiguous // files are often named after a digest
	}
	switch found {
	case issued:
		return true
	case random:
		return s.roleOf(w) != public
	case ambiguous:
		return s.roleOf(w) >= suggestive
	}
	return false
}

var isUserInfo = lazy.Regexp(`^(?::[^\s/@]*)?@`)

// roleOf returns what stands around a word. The nearest name that says anything counts.
func (s surroundings) roleOf(w word) role {
	if string(w.address) == "//" && isUserInfo().Match(s.text[w.end:min(len(s.text), w.end+maxAddress)]) {
		return suggestive
	}
	if containsAny(bytes.ToLower(w.address), "hook", "ping.", "/ping/", "/push/") {
		return suggestive
	}
	start := w.start - len(w.address)
	before := s.text[max(0, start-maxName):start]
	r := s.known.of(lastName(before))
	if r == neutral {
		r = s.known.of(s.key)
		if r == public && bytes.ContainsAny(before, "=?\n{") { // that is about the whole value, and not about this part
			return neutral
		}
	}
	isWeakForPath := r == suggestive && len(w.address) > 0
	if isWeakForPath && !bytes.Contains(bytes.ToLower(slices.Concat(s.key, before)), []byte("hook")) {
		return neutral // token_url often has the UUID of a tenant
	}
	return r
}

// lastName returns the name of the setting whose value follows text.
func lastName(text []byte) []byte {
	for _, scheme := range []string{"https:", "http:"} {
		text = bytes.TrimSuffix(text, []byte(scheme))
	}
	text = bytes.TrimRight(text, " \t\\\"'[:=")
	return text[bytes.LastIndexFunc(text, func(r rune) bool { return r != '/' && isOutsideName(r) })+1:]
}

func lookOf(text []byte) look {
	text = bytes.TrimRight(text, "=.")
	switch {
	case len(text) < minAmbiguous:
		return ordinary
	case issuedToken().Match(text):
		return issued
	case isDotted().Match(text), isAlgorithm().Match(text):
		return ordinary
	case isUUID().Match(text), isULID().Match(text):
		return ambiguous
	}
	found, mixed := ordinary, 0
	if isGrouped().Match(text) && !measure(text).isWords() {
		found = ambiguous
	}
	if isEncodedLogin(text) {
		found = ambiguous
	}
	for run := range bytes.FieldsFuncSeq(text, isOutsideRun) {
		found = max(found, lookOfRun(run))
		if m := measure(run); m.isMixed() && m.pieces > 1 && !m.isWords() { // punctuation can cut a token into short runs
			mixed += len(run)
		}
	}
	if mixed >= minRandom && !measure(text).isWords() {
		return random
	}
	return found
}

var isLogin = lazy.Regexp(`^[!-9;-~]+:[ -~]+$`)

// isEncodedLogin reports whether text is user:password in base64, as Docker and npm keep a login.
func isEncodedLogin(text []byte) bool {
	decoded, err := base64.RawStdEncoding.AppendDecode(nil, text)
	return err == nil && isLogin().Match(decoded)
}

// lookOfRun judges a run of letters and digits.
func lookOfRun(run []byte) look {
	m := measure(run)
	isHex := len(bytes.Trim(run, "0123456789abcdefABCDEF")) == 0
	switch {
	case len(run) < minAmbiguous, m.digits == len(run):
		return ordinary
	case isHex && len(run) >= minRandomHex && len(run) != commitLength:
		return random
	case isHex:
		return ambiguous
	case m.isMixed() && m.isWords():
		return ordinary
	case m.isMixed() && len(run) >= minRandom && m.pieces >= 4:
		return random
	}
	// Without capitals to divide them, random letters often pass for words. But digits divide them often.
	isScattered := m.pieces >= 3 && !m.isWords()
	isGibberish := len(run) >= minRandom && !m.isWords()
	isLong := len(run) >= minSingleCase
	switch {
	case isLong && isScattered, isLong && m.pieces >= 8:
		return random
	case isGibberish, isScattered, m.pieces >= 4:
		return ambiguous
	}
	return ordinary
}

// shape has the measures of a text. Its pieces are its numbers and words, as in HTTP, 2, Server and Pool.
type shape struct {
	upper, lower, digits int
	pieces               int
	inWords              int // letters in pieces that one can pronounce
}

func measure(text []byte) (s shape) {
	for start := 0; start < len(text); {
		end := endOfPiece(text, start)
		piece := text[start:end]
		start = end
		if isOutsideRun(rune(piece[0])) {
			continue
		}
		s.pieces++
		if isPronounceable(piece) {
			s.inWords += len(piece)
		}
		for _, c := range piece {
			switch {
			case isUpper(c):
				s.upper++
			case isLower(c):
				s.lower++
			default:
				s.digits++
			}
		}
	}
	return s
}

func (s shape) isMixed() bool { return s.upper > 0 && s.lower > 0 }

// isWords tells names from random text. A piece of that has two characters on average, and few are pronounceable.
// TestRandomTokens measures what the weights miss.
func (s shape) isWords() bool {
	length := s.upper + s.lower + s.digits
	return 10*s.inWords >= 15*s.pieces+length
}

func endOfPiece(text []byte, start int) int {
	skip := func(from int, is func(byte) bool) int {
		for from < len(text) && is(text[from]) {
			from++
		}
		return from
	}
	if isDigit(text[start]) {
		return skip(start, isDigit)
	}
	capitals := skip(start, isUpper)
	end := skip(capitals, isLower)
	switch {
	case end == start:
		return start + 1
	case capitals-start > 1 && end > capitals: // the last capital begins the next word
		return capitals - 1
	}
	return end
}

// isPronounceable reports whether a piece has at least three letters, enough vowels, and few rare letters.
func isPronounceable(piece []byte) bool {
	var vowels, rare, sinceVowel int
	for _, c := range piece {
		sinceVowel++
		switch c | 0x20 { // in lower case
		case 'a', 'e', 'i', 'o', 'u', 'y':
			vowels++
			sinceVowel = 0
		case 'j', 'q', 'x', 'z':
			rare++
		}
		if sinceVowel > 5 {
			return false
		}
	}
	return len(piece) >= 3 && 6*vowels >= len(piece) && 4*rare <= len(piece)
}

func isUpper(c byte) bool { return 'A' <= c && c <= 'Z' }
func isLower(c byte) bool { return 'a' <= c && c <= 'z' }
func isDigit(c byte) bool { return '0' <= c && c <= '9' }

func isAlphanumeric(c byte) bool { return isUpper(c) || isLower(c) || isDigit(c) }
func isInToken(c byte) bool      { return isAlphanumeric(c) || strings.IndexByte("+/_-.~%", c) >= 0 }
func isOutsideRun(r rune) bool   { return r > 'z' || !isAlphanumeric(byte(r)) }
