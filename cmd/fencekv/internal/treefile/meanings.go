package treefile

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// otherMeaning is a place in a file that means something else to the program that it was written for.
type otherMeaning struct {
	file        string
	first, last int // its lines
	line        int // the one to name
	text        string
	isProfile   bool
}

// profileKey matches the keys with which Spring makes a document depend on a profile or a platform.
var profileKey = regexp.MustCompile(`(?i)(^|/)spring[./](profiles|config[./]activate[./]on[-_]?(profile|cloud[-_]?platform))(\[\d+\])?$`)

var (
	// variable matches the start of what a shell or a dotenv library replaces.
	variable = regexp.MustCompile(`\$[{A-Za-z_]`)
	// literalStatement matches a statement of a .env file in which no reader replaces anything.
	literalStatement = regexp.MustCompile(`^[^=]*=[ \t]*(?s:'|"(?:[^"\\$]|\\.|\$+(?:[^{A-Za-z_"\\$]|\\.))*\$*")`)
)

// findOtherMeanings sets t.meanings. It calls read only for the files that may have some.
func (t *Tree) findOtherMeanings(f *Flags, read func(file string) (tree.Format, []byte)) {
	type suspects struct {
		profiles  []int          // lines
		variables map[int]string // keys by line
	}
	files := map[string]*suspects{}
	for key, v := range t.Tree {
		isProfile := strings.ContainsAny(key, "./") && strings.Contains(strings.ToLower(key), "spring") && profileKey.MatchString(key)
		if !isProfile && (f.expand || !variable.Match(v.Data)) {
			continue
		}
		file, line := splitPosition(v.Position)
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
			t.findVariables(file, text, files[file].variables, f.expandFlag())
		} else if lines := files[file].profiles; lines != nil {
			t.findProfiles(file, format, text, lines, f.wording())
		}
	}
}

// findVariables adds those of the keys whose variables are neither in single quotes nor escaped. It does
// not name them, because $word may be the end of a password.
func (t *Tree) findVariables(file string, text []byte, keys map[int]string, flag string) {
	for line := 1; len(text) > 0; line++ {
		if key, found := keys[line]; found && !literalStatement.Match(text) {
			t.meanings = append(t.meanings, otherMeaning{file: file, first: line, last: line, line: line, text: textfile.Quote(key) +
				" has a variable such as ${NAME}, which reaches programs as text. To replace it by the value of an earlier line, add " + flag + ". If you mean the text, put it in single quotes"})
		}
		_, text, _ = bytes.Cut(text, []byte("\n"))
	}
}

// findProfiles adds the documents that have one of these lines, unless the file has no other.
func (t *Tree) findProfiles(file string, format tree.Format, text []byte, lines []int, wording Wording) {
	numbers, count := documentsOfLines(format, text)
	slices.Sort(lines)
	for _, line := range lines {
		if count < 2 || line > len(numbers) || numbers[line-1] == 0 {
			continue
		}
		document := numbers[line-1]
		m := otherMeaning{file: file, first: slices.Index(numbers, document) + 1, last: len(numbers), line: line, isProfile: true}
		if next := slices.Index(numbers, document+1); next >= 0 {
			m.last = next
		}
		if n := len(t.meanings); n > 0 && t.meanings[n-1].file == file && t.meanings[n-1].first == m.first {
			continue
		}
		m.text = fmt.Sprintf("document %d is only for a Spring profile, but all documents make one tree, so everybody gets its settings. "+
			"Use %s to give each document of the file its own prefix", document, wording.Name("document"))
		t.meanings = append(t.meanings, m)
	}
}

// warnOfMeanings returns a warning for each such place that a change comes from.
func (t Tree) warnOfMeanings(changes []tree.Change) (warnings []string) {
	if len(t.meanings) == 0 {
		return nil
	}
	changed := map[string][]int{}
	for _, c := range changes {
		file, line := splitPosition(c.Want.Position)
		changed[file] = append(changed[file], line)
	}
	for _, lines := range changed {
		slices.Sort(lines)
	}
	for _, m := range t.meanings {
		lines := changed[m.file]
		if i, _ := slices.BinarySearch(lines, m.first); i < len(lines) && lines[i] <= m.last {
			warnings = append(warnings, fmt.Sprintf("%s:%d: warning: %s", m.file, m.line, m.text))
		}
	}
	return firstWarnings(warnings)
}

// explainProfiles adds advice to the first mistake in or after a profile that repeats a key. Profiles
// usually do, and then there is no plan to warn of them.
func (t Tree) explainProfiles(err error) {
	details, _ := errors.AsType[textfile.Errors](err)
	for i, mistake := range mistakesIn(err) {
		inProfile := func(m otherMeaning) bool { return m.isProfile && m.file == mistake.File && m.first <= mistake.Line }
		if i < len(details) && details[i].SecondValue && slices.ContainsFunc(t.meanings, inProfile) {
			mistake.Text += ". The file has Spring profiles, so use " + t.Wording.Name("document") + " to give each document its own prefix"
			return
		}
	}
}
