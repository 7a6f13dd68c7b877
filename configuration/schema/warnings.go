package schema

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/fencekv/fencekv/fsm"
)

// maxWarnings limits the warnings about one write.
const maxWarnings = 8

// Warnings says where the schemas that op writes can't do what they seem to.
func Warnings(node Node, op fsm.Op) (all []string) {
	for key, put := range fsm.Writes(op) {
		if put == nil || !strings.HasPrefix(key, fsm.SchemaPrefix) || len(all) >= maxWarnings {
			continue
		}
		state, _ := node.Stale()
		document, _ := parseJSON(put.Value)
		for _, warning := range appendKeywordWarnings(placeWarnings(state, key, document), document, nil) {
			all = append(all, key+": "+warning)
		}
	}
	return all[:min(len(all), maxWarnings)]
}

// placeWarnings is about the key under which a schema is stored.
func placeWarnings(state *fsm.State, key string, document any) (all []string) {
	keywords, _ := document.(map[string]any)
	kind, hasKind := keywords["type"].(string)
	path := strings.TrimPrefix(key, fsm.SchemaPrefix)
	_, isTree := fsm.TreePattern(key)
	switch {
	case isTree && hasKind && kind != "object":
		return []string{"the keys of a tree form an object, so this type refuses them all"}
	case !isTree && (kind == "object" || !hasKind && keywords["properties"] != nil) && !holdsObjects(state, path):
		return []string{fmt.Sprintf("this schema is for an object, but checks each value alone. To check the document that the keys under %s/ form, store it as %s/%s",
			path, key, fsm.TreeSchemaName)}
	}
	return nil
}

// holdsObjects reports whether path, or else each of the first keys under it, has a JSON object.
func holdsObjects(state *fsm.State, path string) bool {
	isObject := func(e *fsm.Entry) bool { return bytes.HasPrefix(bytes.TrimSpace(e.Now.Data), []byte("{")) }
	if e := state.Entry(path); e != nil && isObject(e) {
		return true
	}
	seen := 0
	for e := range state.TreeEntries(path + "/") {
		if !isObject(e) {
			return false
		}
		if seen++; seen == maxTreeKeys {
			break
		}
	}
	return seen > 0
}

// The keywords of all drafts, by what their values are.
var (
	keywordsWithSchemas = strings.Fields(`additionalItems additionalProperties allOf anyOf contains contentSchema else if items not oneOf
		prefixItems propertyNames then unevaluatedItems unevaluatedProperties`)
	keywordsWithNames = strings.Fields(`$defs definitions dependencies dependentSchemas patternProperties properties`)
	allKeywords       = slices.Concat(keywordsWithSchemas, keywordsWithNames, strings.Fields(`$anchor $comment $dynamicAnchor $dynamicRef $id
		$recursiveAnchor $recursiveRef $ref $schema $vocabulary const contentEncoding contentMediaType default dependentRequired deprecated
		description enum examples exclusiveMaximum exclusiveMinimum format id maxContains maxItems maxLength maxProperties maximum minContains
		minItems minLength minProperties minimum multipleOf pattern readOnly required title type uniqueItems writeOnly`))
)

// appendKeywordWarnings looks for keywords that were meant to be rules. Other unknown keywords are fine:
// many tools add their own.
func appendKeywordWarnings(to []string, schema any, path []string) []string {
	if list, ok := schema.([]any); ok {
		for i, one := range list {
			to = appendKeywordWarnings(to, one, append(path, strconv.Itoa(i)))
		}
	}
	keywords, _ := schema.(map[string]any)
	for _, word := range slices.Sorted(maps.Keys(keywords)) {
		at := append(slices.Clip(path), word)
		inner, _ := keywords[word].(map[string]any)
		switch {
		case len(to) >= maxWarnings:
			return to
		case slices.Contains(keywordsWithSchemas, word):
			to = appendKeywordWarnings(to, keywords[word], at)
		case slices.Contains(keywordsWithNames, word):
			for _, name := range slices.Sorted(maps.Keys(inner)) {
				to = appendKeywordWarnings(to, inner[name], append(at, name))
			}
		case slices.Contains(allKeywords, word), strings.HasPrefix(word, "x-"), word == "example", word == "note":
		case word == "nullable": // from OpenAPI
			if _, oneType := keywords["type"].(string); oneType && keywords[word] == true {
				to = append(to, fmt.Sprintf(`%q is not a keyword, so it has no effect. To allow null, add "null" to "type"`, shorten(pointer(at))))
			}
		case meantKeyword(word) != "":
			to = append(to, fmt.Sprintf("%q is not a keyword, so it has no effect. Did you mean %q?", shorten(pointer(at)), meantKeyword(word)))
		case inner["type"] != nil:
			to = append(to, fmt.Sprintf(`%q is not a keyword, so it has no effect. Does it belong in "properties"?`, shorten(pointer(at))))
		}
	}
	return to
}

var keywordsByHabit = map[string]string{"min": "minimum", "max": "maximum", "regex": "pattern", "unique": "uniqueItems", "secret": "writeOnly"}

// meantKeyword returns the keyword that word is a misspelling of, or "".
func meantKeyword(word string) string {
	word = strings.ToLower(word)
	meant, least := keywordsByHabit[word], 2+len(word)/8 // long words may have two typos
	for _, keyword := range allKeywords {
		if len(word) > len(keyword)+2 || len(keyword) < 3 || keywordsByHabit[word] != "" {
			continue
		}
		if n := countTypos(word, strings.ToLower(keyword)); n < min(least, 3) {
			meant, least = keyword, n
		}
	}
	return meant
}

// countTypos returns how many letters must be added, dropped, replaced or swapped to turn a into b.
func countTypos(a, b string) int {
	typos := make([][]int, len(a)+1) // for the first i letters of a and the first j of b
	for i := range typos {
		typos[i] = make([]int, len(b)+1)
		for j := range typos[i] {
			switch {
			case i == 0 || j == 0:
				typos[i][j] = i + j
			case a[i-1] == b[j-1]:
				typos[i][j] = typos[i-1][j-1]
			case i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1]:
				typos[i][j] = 1 + min(typos[i-2][j-2], typos[i-1][j], typos[i][j-1])
			default:
				typos[i][j] = 1 + min(typos[i-1][j-1], typos[i-1][j], typos[i][j-1])
			}
		}
	}
	return typos[len(a)][len(b)]
}
