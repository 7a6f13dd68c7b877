package treefile

import (
	"bytes"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/internal/text/lazy"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// OtherMeaning is a place in a file that means something else to the program that it was written for.
type OtherMeaning struct {
	File        string
	First, Last int // its lines
	Line        int // the one to name

	// It has one of these.
	Key     string // whose value has a variable
	Profile int    // the number of a document that is only for a Spring profile

	MayBeText   bool // the value has only a $word, as passwords do, and no ${NAME}
	HasModifier bool // it has a variable such as ${NAME:-default}, which only a shell can replace
}

// profileKey matches the keys with which Spring makes a document depend on a profile or a platform.
var profileKey = lazy.Regexp(`(?i)(^|/)spring[./](profiles|config[./]activate[./]on[-_]?(profile|cloud[-_]?platform))(\[\d+\])?$`)

var (
	// variable matches the start of what a shell or a dotenv library replaces.
	variable = lazy.Regexp(`\$[{A-Za-z_]`)
	// literalStatement matches a statement of a .env file in which no reader replaces anything.
	literalStatement = lazy.Regexp(`^[^=]*=[ \t]*(?s:'|"(?:[^"\\$]|\\.|\$+(?:[^{A-Za-z_"\\$]|\\.))*\$*")`)

	// modifiedVariable matches the start of ${NAME:-default}, ${NAME#prefix} and their like.
	modifiedVariable = lazy.Regexp(`\$\{\w*[^\w.}]`)

	// These are like the first two, for the form ${NAME} alone.
	bracedVariable    = lazy.Regexp(`\$\{[A-Za-z_][^}]*\}`)
	unbracedStatement = lazy.Regexp(`^[^=]*=[ \t]*(?s:"(?:[^"\\$]|\\.|\$+(?:[^{"\\$]|\\.))*\$*")`)
)

// findOtherMeanings sets t.Meanings. It calls read only for the files that may have some.
func (t *Tree) findOtherMeanings(f *Flags, read func(file string) (tree.Format, []byte)) {
	type suspects struct {
		profiles  []int          // lines
		variables map[int]string // keys by line
	}
	files := map[string]*suspects{}
	for key, v := range t.Tree {
		isProfile := strings.ContainsAny(key, "./") && strings.Contains(strings.ToLower(key), "spring") && profileKey().MatchString(key)
		if !isProfile && (f.expand || !variable().Match(v.Data)) {
			continue
		}
		file, line := SplitPosition(v.Position)
		if line == 0 {
			continue
		}
		if files[file] == nil {
			files[file] = &suspects{variables: map[int]string{}}
		}
		if isProfile {
			files[file].profiles = append(files[file].profiles, line)
		} else {
			files[file].variables[line] = key
		}
	}
	for _, file := range slices.Sorted(maps.Keys(files)) {
		if format, text := read(file); format == tree.Env {
			t.findVariables(file, text, files[file].variables)
		} else if lines := files[file].profiles; lines != nil {
			t.findProfiles(file, format, text, lines)
		}
	}
}

// findVariables adds those of the keys whose variables are neither in single quotes nor escaped.
func (t *Tree) findVariables(file string, text []byte, keys map[int]string) {
	for line := 1; len(text) > 0; line++ {
		if key, found := keys[line]; found && !literalStatement().Match(text) {
			mayBeText := !bracedVariable().Match(t.Tree[key].Data) || unbracedStatement().Match(text)
			t.Meanings = append(t.Meanings, OtherMeaning{
				File: file, First: line, Last: line, Line: line, Key: key,
				MayBeText: mayBeText, HasModifier: modifiedVariable().Match(t.Tree[key].Data),
			})
		}
		_, text, _ = bytes.Cut(text, []byte("\n"))
	}
}

// findProfiles adds the documents that have one of these lines, unless the file has no other.
func (t *Tree) findProfiles(file string, format tree.Format, text []byte, lines []int) {
	numbers, count := documentsOfLines(format, text)
	slices.Sort(lines)
	for _, line := range lines {
		if count < 2 || line > len(numbers) || numbers[line-1] == 0 {
			continue
		}
		document := numbers[line-1]
		m := OtherMeaning{File: file, First: slices.Index(numbers, document) + 1, Last: len(numbers), Line: line, Profile: document}
		if next := slices.Index(numbers, document+1); next >= 0 {
			m.Last = next
		}
		if n := len(t.Meanings); n > 0 && t.Meanings[n-1].File == file && t.Meanings[n-1].First == m.First {
			continue
		}
		t.Meanings = append(t.Meanings, m)
	}
}

// explainProfiles adds advice to the first mistake in or after a profile that repeats a key. Profiles
// usually do, and then there is no plan whose refusal could name them.
func (t Tree) explainProfiles(err error) {
	details, _ := errors.AsType[textfile.Errors](err)
	for i, mistake := range mistakesIn(err) {
		inProfile := func(m OtherMeaning) bool { return m.Profile > 0 && m.File == mistake.File && m.First <= mistake.Line }
		if i < len(details) && details[i].SecondValue && slices.ContainsFunc(t.Meanings, inProfile) {
			mistake.Text += ". The file has Spring profiles, so use " + t.Wording.Name("document") + " to give each document its own prefix"
			return
		}
	}
}
