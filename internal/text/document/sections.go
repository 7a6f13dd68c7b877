package document

import (
	"slices"
	"strings"
)

// Sections knows the sections of a tree that have a slash in their name. It maps the path of each to the
// names on the way there.
type Sections map[string][]string

// SectionsOf returns the sections that the kinds of keys name. The order of keys doesn't matter.
func SectionsOf(keys []Key) Sections {
	sections, namedBy := Sections{}, map[string]string{}
	for _, k := range keys {
		if !strings.Contains(k.Kind, "/") {
			continue
		}
		names, end := k.kind().Names(k.Name), -1
		for i, name := range names[:len(names)-1] {
			end += len("/") + len(name)
			if path := k.Name[:end]; strings.Contains(name, "/") && k.Name > namedBy[path] {
				sections[path], namedBy[path] = names[:i+1], k.Name
			}
		}
	}
	return sections
}

// Adopt returns k with the names of the deepest section above it, if it has no kind. A plain put can't say which
// slashes are part of a name, and means the section that is there.
func (s Sections) Adopt(k Key) Key {
	if k.Kind != "" && k.Kind != NoKind || len(s) == 0 {
		return k
	}
	for end := strings.LastIndexByte(k.Name, '/'); end > 0; end = strings.LastIndexByte(k.Name[:end], '/') {
		if names, found := s[k.Name[:end]]; found {
			k.Kind = Kind{Joined: Joined(slices.Concat(names, strings.Split(k.Name[end+1:], "/")))}.String()
			break
		}
	}
	return k
}
