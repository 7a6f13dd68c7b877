package bind

import (
	"fmt"
	"reflect"
	"strings"
)

// foreignTags name a field for other libraries. viper reads the first.
var foreignTags = []string{"mapstructure", "koanf", "yaml", "toml", "env", "envconfig", "envPrefix", "env-prefix"}

// addLookalike notes the names under which the author of a file may expect a field.
func (s *members) addLookalike(m member, tag reflect.StructTag) {
	names := []string{m.name, m.goName}
	for _, library := range foreignTags {
		name, options, _ := strings.Cut(tag.Get(library), ",")
		if name == "-" {
			return
		}
		names = append(names, name)
		if options == "squash" || options == "inline" {
			if !m.isEmbedded && m.t.Kind() == reflect.Struct {
				s.squashed = append(s.squashed, m)
			}
			return
		}
	}
	if m.isEmbedded { // without a tag, its own name means nothing
		names = names[2:]
	}
	for _, name := range names {
		if letters := lettersOf(name); letters != "" {
			s.lookalikes[letters] = append(s.lookalikes[letters], m)
		}
	}
}

var withoutSeparators = strings.NewReplacer("_", "", "-", "", ".", "")

func lettersOf(name string) string { return fold(withoutSeparators.Replace(name)) }

// warnOfUnused logs how to bind a key that no field takes, if it seems to be meant for one.
func (f *fitter) warnOfUnused(key *node, members *members, set filledSet, path string) {
	if key.isNull() || hasManySeparators(key.name) {
		return
	}
	if advice := advise(key, key.name, members, set, path); advice != "" {
		f.log("%s", advice)
	}
}

// advise returns "" if name resembles no field that lacks the value of key. The name may be the end of a flat key.
func advise(key *node, name string, members *members, set filledSet, path string) string {
	for _, m := range members.lookalikes[lettersOf(name)] {
		isKnown := set.find(m.name) != nil && !membersOf(m.t).isSection()
		if isKnown && set.find(m.name).layer >= key.last {
			continue
		}
		if membersOf(m.t).isOpaque || membersOf(m.t).isSection() == key.isSection() {
			return adviceFor(m, name, set.find(m.name), path)
		}
	}
	for head, rest := range cuts(name) {
		if m, ok := members.find(head); ok {
			id, _ := members.id(head)
			if advice := advise(key, rest, membersOf(m.t), set.find(id).inside(), join(path, m.name)); advice != "" {
				return advice
			}
			continue
		}
		for _, m := range members.lookalikes[lettersOf(head)] {
			if belongsIn(m, key, rest, set) {
				return adviceFor(m, head, set.find(m.name), path)
			}
		}
	}
	for _, m := range members.squashed {
		if belongsIn(m, key, name, set) {
			return fmt.Sprintf("%s gets no keys from the section around it, because only json tags count. Embed it", join(path, m.goName))
		}
	}
	return ""
}

// belongsIn reports whether the section m has a use for a key with this name.
func belongsIn(m member, key *node, name string, set filledSet) bool {
	inner := membersOf(m.t)
	if inner.entry != nil && inner.takes(name, key.value) {
		return true
	}
	return advise(key, name, inner, set.find(m.name).inside(), "") != ""
}

// adviceFor may show name, because it has the same letters as a name in the program.
func adviceFor(m member, name string, value *filled, path string) string {
	field := join(path, m.goName)
	if name == strings.ToUpper(name) {
		name = strings.ToLower(name)
	}
	if value != nil {
		return fmt.Sprintf("%s ignores the key %s. Spell it %s, or use it everywhere and give the field the tag `json:%q`", field, name, m.name, name)
	}
	return fmt.Sprintf("%s is not set, but an unused key resembles it. Give the field the tag `json:%q`", field, name)
}

func (v *filled) inside() filledSet {
	if v == nil {
		return nil
	}
	return v.members
}
