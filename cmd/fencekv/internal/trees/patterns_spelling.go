package trees

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/internal/text/shell"
)

var (
	braces     = regexp.MustCompile(`^([^{}]*)[{(]([^{}()]*)[})]([^{}]*)$`)
	listItem   = regexp.MustCompile(`[^,;|\s]+`)
	separators = regexp.MustCompile(`__|[/.:_-]`)
	wildcards  = regexp.MustCompile(`[*?[\\]`)
	fromRegexp = strings.NewReplacer(`\.`, ".", `\/`, "/", "/.*", "/*", ".+", "*")
)

// Respell returns what the writer of a pattern that matches none of the names has probably meant, or nil. It
// tries the readings that other tools have:
//
//  1. A list, as in db/,mail/, {db,mail}/ or (db|mail)/.
//  2. Other separators or another letter case, as in db.host or DB_HOST for db/host.
//  3. A name at any depth, as in password for db/password.
//  4. A path or a simple regular expression, as in ./db or ^db/.*, or a name with one of the prefixes.
func Respell(pattern string, names []string, prefixes ...string) Patterns {
	var all Patterns
	found := false
	for _, item := range itemsOf(pattern) {
		item = undecorated(item, prefixes)
		if item == "" || (Patterns{item}).Check() != nil {
			continue
		}
		meant := respellItem(item, names)
		if meant == nil { // it may be for keys that come later
			all = append(all, item)
			continue
		}
		all = append(all, meant...)
		found = true
	}
	if !found {
		return nil
	}
	return all
}

// AsExclude returns the patterns as flags that the user can paste.
func (p Patterns) AsExclude() string {
	var words []string
	for _, pattern := range p {
		words = append(words, "--exclude", shell.Word(pattern))
	}
	return term.Printable(strings.Join(words, " "))
}

// itemsOf reads a pattern as a list.
func itemsOf(pattern string) []string {
	parts := braces.FindStringSubmatch(pattern)
	if parts == nil {
		return listItem.FindAllString(pattern, -1)
	}
	var items []string
	for _, choice := range listItem.FindAllString(parts[2], -1) {
		items = append(items, listItem.FindAllString(parts[1]+choice+parts[3], -1)...)
	}
	return items
}

// undecorated removes quotes that no shell has seen, and what only paths and regular expressions have.
func undecorated(item string, prefixes []string) string {
	item = fromRegexp.Replace(strings.Trim(item, `"'^$()`))
	for _, start := range slices.Concat([]string{".", "/", "**/"}, prefixes) {
		item = strings.TrimPrefix(item, start)
	}
	return item
}

// respellItem returns patterns for all names that item stands for, or nil.
func respellItem(item string, names []string) Patterns {
	if slices.ContainsFunc(names, Patterns{item}.MatchSections) {
		return Patterns{item}
	}
	stem := fold(item)
	if namesSection(item) {
		stem = strings.TrimRight(stem, "/*")
	}
	for _, depth := range []string{"", "*/"} {
		literals, isMeant := map[string]bool{}, map[string]bool{}
		for _, name := range names {
			if literal := literalFor(item, Patterns{depth + stem}, name); literal != "" {
				literals[literal] = true
				isMeant[name] = true
			}
		}
		if len(literals) == 0 {
			continue
		}
		// One pattern is shorter than a list of names, and also covers later keys.
		for _, general := range []string{depth + fold(item), strings.ReplaceAll(depth+item, "/", ".")} {
			differs := func(name string) bool { return Patterns{general}.MatchSections(name) != isMeant[name] }
			if !slices.ContainsFunc(names, differs) {
				return Patterns{general}
			}
		}
		return slices.Sorted(maps.Keys(literals))
	}
	return nil
}

// literalFor returns a pattern for the first section of name that folded matches, or for name itself, or "".
// item is what the user wrote.
func literalFor(item string, folded Patterns, name string) string {
	// In log_level and log-level, log is no section, unless the user says so. In LOG_LEVEL it is one.
	inWords := name == strings.ToUpper(name) || strings.TrimRight(item, "_-*") != strings.TrimRight(item, "*")
	matches := func(part string) bool {
		asOneWord := strings.NewReplacer("__", "/", "_", " ", "-", " ").Replace(part)
		return folded.Match(fold(asOneWord)) || (inWords || separators.MatchString(strings.Trim(item, "/.*"))) && folded.Match(fold(part))
	}
	for _, at := range separators.FindAllStringIndex(name, -1) {
		separator := name[at[0]:at[1]]
		if (inWords || separator != "_" && separator != "-") && matches(name[:at[0]]) {
			return escape(name[:at[1]]) + term.Mark(separator != "/", "*")
		}
	}
	return term.Mark(!namesSection(item) && matches(name), escape(name))
}

// namesSection reports whether item ends in a separator, like db/ or db.*. It then stands for no key named db.
func namesSection(item string) bool {
	return strings.HasSuffix(strings.TrimRight(fold(item), "*"), "/")
}

// fold gives all spellings of a name the same letters and separators.
func fold(name string) string { return separators.ReplaceAllString(strings.ToLower(name), "/") }

func escape(name string) string { return wildcards.ReplaceAllString(name, `\$0`) }
