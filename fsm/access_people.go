package fsm

import (
	"crypto/sha256"
	"encoding/base32"
	"iter"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/fencekv/fencekv/fsm/codec"
)

// Person is somebody who has signed in. Their sessions are the logins whose principal is their ID, and the
// store forgets them with the last one. A Person in a State never changes, it is replaced.
type Person struct {
	ID      string // the issuer's name, a colon, and a hash of its URL and Subject
	Issuer  string // its name
	Subject string
	Name    string   // only shown; two people may have the same
	Groups  []string // those of the newest sign-in that were mapped at the time, in order
}

const (
	personHashChars    = 16
	maxSignOnNameBytes = maxNameBytes - 1 - personHashChars // of an issuer, so that an ID is no longer than a name
)

// NewPerson returns the person with these claims.
func (i *Issuer) NewPerson(subject, name string, groups []string) Person {
	p := Person{ID: i.personID(subject), Issuer: i.Name, Subject: subject, Name: name}
	for _, group := range groups {
		if len(i.mappingsOf(group)) > 0 {
			p.Groups = append(p.Groups, group)
		}
	}
	slices.Sort(p.Groups)
	p.Groups = slices.Compact(p.Groups)
	return p
}

func (i *Issuer) personID(subject string) string {
	sum := sha256.Sum256([]byte(i.URL + "\x00" + subject))
	return i.Name + ":" + strings.ToLower(base32.StdEncoding.EncodeToString(sum[:])[:personHashChars])
}

// isPersonID tells the ID of a person from the name of a principal, which can't have a colon.
func isPersonID(principal string) bool {
	colon := len(principal) - personHashChars - 1
	return colon > 0 && principal[colon] == ':'
}

// PersonRef names a person on record, and outlasts their sessions. It is empty for other callers. It is a
// single string, so that it costs their values and decisions as little as possible.
type PersonRef string

// Ref returns how the record names p, which may be nil.
func (p *Person) Ref() PersonRef {
	if p == nil {
		return ""
	}
	return PersonRef(p.ID + " " + p.Name)
}

// ID returns Person.ID.
func (r PersonRef) ID() string {
	id, _, _ := strings.Cut(string(r), " ")
	return id
}

// Name returns Person.Name as it was at the time.
func (r PersonRef) Name() string {
	_, name, _ := strings.Cut(string(r), " ")
	return name
}

// Person returns a person by ID, or nil.
func (t *accessTable) Person(id string) *Person {
	if entry, found := t.people.Get(id); found {
		return entry.person
	}
	return nil
}

// People yields the people in order of ID.
func (t *accessTable) People() iter.Seq[*Person] {
	return func(yield func(*Person) bool) {
		t.people.Ascend("", func(_ string, entry *personRights) bool { return yield(entry.person) })
	}
}

// PersonCount returns the number of people, in constant time.
func (t *accessTable) PersonCount() int { return t.people.Len() }

// SessionsOf returns the logins of p.
func (t *accessTable) SessionsOf(p *Person) []*Login {
	l := Login{Issuer: p.Issuer, Subject: p.Subject}
	return slices.Collect(withPrefix(t.loginsBySubject, l.subjectKey(), ""))
}

// reviewPeople follows each change of principals or mappings. It derives everybody's rights again.
// It ends the sessions of the people who are removed, or have no role left.
func (t *accessTable) reviewPeople(removed []string) {
	t.roleIndex = t.indexRoles()
	if t.people.Len() == 0 {
		return
	}
	var ended []*Login
	for _, id := range removed {
		if p := t.Person(id); p != nil {
			ended = append(ended, t.SessionsOf(p)...)
		}
	}
	next := newSortedMap[string, *personRights]()
	for p := range t.People() {
		if rights := t.roleIndex.deriveRights(p); rights != nil {
			next.Load(p.ID, rights)
		} else {
			ended = append(ended, t.SessionsOf(p)...)
		}
	}
	t.people = next
	t.removeLogins(ended...)
}

func validatePerson(p *Person) error {
	switch {
	case PrincipalProblem(p.Issuer) != "" || !isPersonID(p.ID) || len(p.ID) > maxNameBytes:
		return invalid("person", "needs an issuer and an ID")
	case !isClaim(p.Subject):
		return invalidClaim("subject", p.Issuer)
	case !isClaim(p.Name) || len(p.Name) > MaxPersonNameBytes || !utf8.ValidString(p.Name):
		return invalid("name", "must be 1 to %d bytes of UTF-8 without control characters", MaxPersonNameBytes)
	case len(p.Groups) > MaxPersonGroups || totalLength(p.Groups) > MaxPersonGroupBytes:
		return invalid("groups", "that are mapped are more than one person may have: %d, with %d bytes together", MaxPersonGroups, MaxPersonGroupBytes)
	case !areClaims(p.Groups) || !slices.IsSorted(p.Groups):
		return invalid("groups", "must have names, and be in order")
	}
	return nil
}

// EncodePerson appends the fields of p.
func EncodePerson(e *codec.Encoder, p *Person) {
	for _, text := range [...]string{p.ID, p.Issuer, p.Subject, p.Name} {
		e.String(text)
	}
	EncodeStrings(e, p.Groups)
}

// DecodePerson reads the fields of a Person.
func DecodePerson(d *codec.Decoder) Person {
	return Person{
		ID: d.String(maxText), Issuer: d.String(maxText), Subject: d.String(maxText), Name: d.String(maxText),
		Groups: DecodeStrings(d, maxText),
	}
}
