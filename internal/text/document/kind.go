package document

import (
	"errors"
	"slices"
	"strconv"
	"strings"
)

// Type is what a value was written as.
type Type string

// The types. A value without one is guessed, see Key.Value.
const (
	Unknown Type = ""
	String  Type = "string"
	Number  Type = "number"
	Boolean Type = "boolean"
	Date    Type = "date" // with or without a time, or a time alone
	JSON    Type = "json" // the content type says so, too: a list, a null or an empty object
)

// Kind is what the store remembers of a value besides its bytes and its content type. As text it is the type,
// a question mark if it is Settled, a colon and Marks in hex unless they are 0, and a slash before each of
// Joined: "json:5/1".
type Kind struct {
	Type Type

	// Settled says that a schema has chosen the type or the names, because the writer's were missing or
	// didn't fit. A file with the same bytes would be settled the same way, so it is no change.
	Settled bool

	// Marks has a bit for each part of a JSON value that JSON can't tell, in the order of its text: a string that
	// looks like a date is one, or a whole number is a float. The highest bit stands for all later parts.
	Marks uint64

	// Joined lists the slashes of the key that are part of a name, in rising order. The last slash is 1, so
	// that the kind is the same under every prefix.
	Joined []int
}

// NoKind means the same as an empty kind. But a put with it keeps nothing of the kind before.
const NoKind = "?"

// ErrKind means that a text is no Kind.
var ErrKind = errors.New("must be string, number, boolean, date or json, and may end in numbers such as /1")

// ParseKind reads what Kind.String has written.
func ParseKind(text string) (Kind, error) {
	head, joined, hasJoined := strings.Cut(text, "/")
	name, marks, hasMarks := strings.Cut(head, ":")
	name, settled := strings.CutSuffix(name, "?")
	k := Kind{Type: Type(name), Settled: settled}
	switch k.Type {
	case Unknown, String, Number, Boolean, Date, JSON:
	default:
		return Kind{}, ErrKind
	}
	if !hasMarks && !hasJoined {
		return k, nil
	}
	k.Marks, _ = strconv.ParseUint(marks, 16, 64) // the comparison below finds all mistakes
	for number := range strings.SplitSeq(joined, "/") {
		if n, _ := strconv.Atoi(number); n > 0 && (len(k.Joined) == 0 || n > k.Joined[len(k.Joined)-1]) {
			k.Joined = append(k.Joined, n)
		}
	}
	if k.String() != text || hasMarks && k.Type != JSON {
		return Kind{}, ErrKind
	}
	return k, nil
}

// String returns the kind as the store keeps it.
func (k Kind) String() string {
	text := string(k.Type)
	if k.Settled {
		text += "?"
	}
	if k.Marks != 0 {
		text += ":" + strconv.FormatUint(k.Marks, 16)
	}
	for _, n := range k.Joined {
		text += "/" + strconv.Itoa(n)
	}
	return text
}

// Joined returns Kind.Joined for the key that consists of names.
func Joined(names []string) (joined []int) {
	slash := 0
	for _, name := range slices.Backward(names) {
		for range strings.Count(name, "/") {
			slash++
			joined = append(joined, slash)
		}
		slash++
	}
	return joined
}

// Names is the inverse of Joined. It returns the names on the way to a key.
func (k Kind) Names(key string) []string { return k.appendNames(nil, key) }

func (k Kind) appendNames(names []string, key string) []string {
	slash, start := strings.Count(key, "/"), 0
	for i := range len(key) {
		if key[i] != '/' {
			continue
		}
		if !slices.Contains(k.Joined, slash) {
			names, start = append(names, key[start:i]), i+1
		}
		slash--
	}
	return append(names, key[start:])
}
