package plans

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// checksum returns the SHA-256 of the plan's fields, written as one line of JSON. Saved plans and the
// request IDs of applied ones contain it, so that line never changes. It is spelled out here, because
// the tags of a struct and the habits of package json may. A new field counts only if it is set.
func (f planFile) checksum() string {
	var changes, notes, replaced []string
	for _, c := range f.Changes {
		var o sumObject
		o.add("key", sumText(c.Key))
		o.add("kind", sumText(string(c.Kind)))
		o.addIf(c.WriteOnly, "writeOnly", "true")
		have, want := c.Have.sumObject(), c.Want.sumObject()
		o.addIf(have != nil, "have", have.String())
		o.addIf(want != nil, "want", want.String())
		changes = append(changes, o.String())
	}
	for _, note := range f.Notes {
		notes = append(notes, sumText(note))
	}
	for _, key := range f.ReplaceHotfixes {
		replaced = append(replaced, sumText(key))
	}
	var strategy, o sumObject
	for _, name := range slices.Sorted(maps.Keys(f.Strategy)) {
		strategy.add(name, sumText(f.Strategy[name]))
	}
	o.add("fencekvPlan", strconv.Itoa(f.Format))
	o.add("store", sumText(f.Store))
	o.add("prefix", sumText(f.Prefix))
	o.add("revision", strconv.FormatUint(f.Revision, 10))
	o.addIf(f.InParts, "inParts", "true")
	o.addIf(f.Strategy != nil, "strategy", strategy.String())
	o.addIf(replaced != nil, "replaceHotfixes", "["+strings.Join(replaced, ",")+"]")
	o.add("changes", "["+strings.Join(changes, ",")+"]")
	o.addIf(notes != nil, "notes", "["+strings.Join(notes, ",")+"]")
	o.add("sha256", `""`)
	sum := sha256.Sum256([]byte(o.String() + "\n"))
	return hex.EncodeToString(sum[:])
}

func (v savedValue) sumObject() (o sumObject) {
	if v.Value.Value != nil {
		o.add("value", sumText(*v.Value.Value))
	}
	if v.ValueBase64 != nil {
		o.add("valueBase64", `"`+base64.StdEncoding.EncodeToString(*v.ValueBase64)+`"`)
	}
	o.addIf(v.ContentType != "", "contentType", sumText(v.ContentType))
	o.addIf(v.From != "", "from", sumText(v.From))
	return o
}

// sumObject is the members of a JSON object, in order.
type sumObject []string

func (o *sumObject) add(name, value string) { *o = append(*o, `"`+name+`":`+value) }

func (o *sumObject) addIf(set bool, name, value string) {
	if set {
		o.add(name, value)
	}
}

func (o *sumObject) String() string { return "{" + strings.Join(*o, ",") + "}" }

// sumText returns text as a JSON string.
func sumText(text string) string {
	const short, letters = "\"\\\b\f\n\r\t", `"\bfnrt`
	var quoted strings.Builder
	for _, r := range text {
		switch i := strings.IndexRune(short, r); {
		case i >= 0:
			quoted.WriteString(`\` + letters[i:i+1])
		case r < ' ' || strings.ContainsRune("<>&\u2028\u2029", r):
			fmt.Fprintf(&quoted, `\u%04x`, r)
		default:
			quoted.WriteRune(r)
		}
	}
	return `"` + quoted.String() + `"`
}
