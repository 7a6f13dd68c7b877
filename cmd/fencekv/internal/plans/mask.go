package plans

import (
	"bytes"
	"cmp"
	"context"
	"slices"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/internal/text/redact"
)

// mask has what schemas say about the keys of changes. A key is true if it is writeOnly, false if it is marked to be
// shown, and missing if it has no mark.
type mask map[string]bool

// readMask asks the store which changes to mask. One is masked if its key is writeOnly under any of the
// prefixes.
func readMask(ctx context.Context, c *client.Client, changes []tree.Change, prefixes ...string) (mask, error) {
	m := mask{}
	for _, prefix := range prefixes {
		keys := make([]string, len(changes))
		for i, change := range changes {
			keys[i] = prefix + change.Key
		}
		writeOnly, err := c.WriteOnlyMarks(ctx, keys)
		if err != nil {
			return nil, cli.AsRefusal(err)
		}
		for key, isWriteOnly := range writeOnly {
			m.add(key[len(prefix):], isWriteOnly)
		}
	}
	return m, nil
}

// add notes a mark. One that hides outweighs one that shows.
func (m mask) add(key string, isWriteOnly bool) { m[key] = m[key] || isWriteOnly }

// concealed has what a diff shows in place of the values of those changes that have a password.
type concealed map[string]shownPair

type shownPair struct {
	have, want []byte

	// hasPassword says that the change concerns a password that a schema, a name or a syntax announces. Only then do
	// the strict rules for hotfixes apply, because a mere look can deceive.
	hasPassword bool
}

// conceal hides the values that are writeOnly, and the passwords in those without a mark. The keys are under each of
// the prefixes. Not even the length of a password remains.
func (m mask) conceal(changes []tree.Change, prefixes ...string) concealed {
	shown := concealed{}
	for _, c := range changes {
		switch isWriteOnly, isMarked := m[c.Key]; {
		case isWriteOnly:
			shown[c.Key] = shownPair{[]byte("(old value hidden: writeOnly)"), []byte("(new value hidden: writeOnly)"), true}
		case !isMarked:
			old, next := findPasswords(c.Key, c.Have.Data, prefixes), findPasswords(c.Key, c.Want.Data, prefixes)
			if old.spans != nil || next.spans != nil {
				shown[c.Key] = shownPair{old.replace("old", next, "(hidden)"), next.replace("new", old, "(hidden)"), next.changes(old)}
			}
		}
	}
	return shown
}

func (s concealed) has(key string) bool {
	_, found := s[key]
	return found
}

func (s concealed) hasPassword(key string) bool { return s[key].hasPassword }

// hide returns c as a diff shows it.
func (s concealed) hide(c tree.Change) tree.Change {
	if shown, found := s[c.Key]; found {
		c.Have.Data, c.Want.Data = shown.have, shown.want
	}
	return c
}

// passwords are those in one value.
type passwords struct {
	value []byte
	spans []redact.Span
}

func findPasswords(name string, value []byte, prefixes []string) passwords {
	keys := make([]string, len(prefixes))
	for i, prefix := range prefixes {
		keys[i] = prefix + name
	}
	return passwords{value, redact.FindPasswordsUnder(keys, value)}
}

// changes reports whether a change from old to p concerns an announced password. One that changes only the text
// around them, such as the host of a URL, doesn't.
func (p passwords) changes(old passwords) bool {
	if bytes.Equal(p.value, old.value) { // only the content type changes
		return p.announced() != nil
	}
	return !slices.Equal(p.announced(), old.announced())
}

// announced returns the passwords that are more than a look.
func (p passwords) announced() (found []string) {
	for _, span := range p.spans {
		if !span.ByLook {
			found = append(found, string(p.value[span.Start:span.End]))
		}
	}
	return found
}

// replace returns the value without the passwords that the other side of its change lacks. side is old or new. The
// passwords that both have become shared, or stay if that is empty.
func (p passwords) replace(side string, other passwords, shared string) (text []byte) {
	if p.spans == nil {
		return p.value
	}
	inOther := map[string]bool{}
	for _, span := range other.spans {
		inOther[string(other.value[span.Start:span.End])] = true
	}
	end := 0
	for _, span := range p.spans {
		password, shown := string(p.value[span.Start:span.End]), "(hidden-"+side+")"
		switch {
		case inOther[password]:
			shown = cmp.Or(shared, password)
		case len(password) == len(p.value):
			shown = "(" + side + " value hidden)"
		}
		text, end = append(append(text, p.value[end:span.Start]...), shown...), span.End
	}
	return append(text, p.value[end:]...)
}
