package source

import (
	"strings"
	"testing"
)

// rule is one rule for the source of the project. bad and good are its own test: files
// it must refuse, with one finding each, and files it must allow. Files are named by path.
// Words after a space tell apart examples of one path.
type rule struct {
	name  string
	check func(tree) []string // findings, each beginning with the file
	bad   map[string]string
	good  map[string]string
}

func rules() []rule {
	return []rule{
		importsRule(), commandImports(), handlerImports(), standardRule(), librariesRule(), raftRule(), pureRule(),
		commentsRule(), packageCommentRule(), moduleRule(), typedCallsRule(), adviceRule(),
	}
}

// TestRules holds the whole tree to its rules: which package may import which, what the
// state machine must not touch, what nobody may do.
func TestRules(t *testing.T) {
	tree := readTree(t, "../..")
	if len(tree.files) == 0 {
		t.Fatal("found no Go file")
	}
	for _, rule := range rules() {
		t.Run(rule.name, func(t *testing.T) {
			for _, found := range rule.check(tree) {
				t.Error(found)
			}
		})
	}
}

// TestRulesCatch tries each rule on what it must refuse and on the nearest thing that it
// must allow.
func TestRulesCatch(t *testing.T) {
	for _, rule := range rules() {
		t.Run(rule.name, func(t *testing.T) {
			if len(rule.bad) == 0 || len(rule.good) == 0 {
				t.Fatal("the rule has no example of what it refuses, or of what it allows")
			}
			for name, source := range rule.good {
				if found := rule.check(plant(t, name, source)); len(found) > 0 {
					t.Errorf("refuses what is allowed in %s: %q", name, found)
				}
			}
			for name, source := range rule.bad {
				found := rule.check(plant(t, name, source))
				if len(found) != 1 || !strings.HasPrefix(found[0], filePart(name)) {
					t.Errorf("want one finding in %s, got %q", name, found)
				}
			}
		})
	}
}

// filePart cuts the words after a space from the name of an example: several
// examples may be of the same file.
func filePart(name string) string {
	file, _, _ := strings.Cut(name, " ")
	return file
}
