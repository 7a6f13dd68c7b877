package treecheck

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// WarnOfLookalikes returns a warning for each new key that looks like another key, in the store or in the
// file, or that has an invisible character. A reviewer can't see that in the plan.
func WarnOfLookalikes(have *trees.Tree, changes []tree.Change) (warnings []string) {
	if len(changes) == 0 {
		return nil
	}
	byLook := make(map[string]string, len(have.Values))
	for key := range have.Values {
		if look := lookOf(key); byLook[look] == "" || key < byLook[look] {
			byLook[look] = key
		}
	}
	for _, c := range changes {
		if c.Kind != tree.Add {
			continue
		}
		look, key := lookOf(c.Key), have.Prefix+c.Key
		if other := byLook[look]; other != "" {
			warnings = append(warnings, fmt.Sprintf("%s: warning: the new key %q only looks like %q. They are %+q and %+q",
				c.Want.Position, key, have.Prefix+other, c.Key, other))
			continue
		}
		if invisible := textfile.FindInvisible(c.Key); invisible != "" {
			warnings = append(warnings, fmt.Sprintf("%s: warning: the new key %q has %s", c.Want.Position, key, invisible))
		}
		byLook[look] = c.Key
	}
	return firstWarnings(warnings)
}

// Each of foreignTwins is a Cyrillic or Greek letter or a dash, and looks like the character at its
// position in latinTwins.
const (
	foreignTwins = "аеорсухіјѕ" + "АВЕКМНОРСТХІЈЅ" + "οΑΒΕΖΗΙΚΜΝΟΡΤΥΧ" + "‐‒–—−"
	latinTwins   = "aeopcyxijs" + "ABEKMHOPCTXIJS" + "oABEZHIKMNOPTYX" + "-----"
)

// lookOf returns the same text for keys that people can't tell apart.
func lookOf(key string) string {
	if !strings.ContainsFunc(key, func(r rune) bool { return r >= utf8.RuneSelf || r == ' ' }) {
		return key
	}
	segments := strings.Split(strings.Map(func(r rune) rune {
		if i := strings.IndexRune(foreignTwins, r); i >= 0 {
			return rune(latinTwins[utf8.RuneCountInString(foreignTwins[:i])])
		}
		if textfile.IsInvisible(r) || unicode.Is(unicode.Variation_Selector, r) {
			return -1
		}
		return r
	}, norm.NFKD.String(key)), "/")
	for i, s := range segments {
		segments[i] = strings.TrimSpace(s)
	}
	return strings.Join(segments, "/")
}
