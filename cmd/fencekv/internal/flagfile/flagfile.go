// Package flagfile sets flags from the values of a YAML file.
package flagfile

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v4"
)

// These annotations of a flag say what the file may have for it, besides a single value.
const (
	TakesList    = "takes-list"    // each entry counts as one use of the flag
	NeedsEntry   = "needs-entry"   // its list must not be empty
	TakesMapping = "takes-mapping" // the flag gets NAME=VALUE,NAME=VALUE
)

// Annotate gives flags one of the annotations.
func Annotate(flags *pflag.FlagSet, annotation string, names ...string) {
	for _, name := range names {
		if err := flags.SetAnnotation(name, annotation, []string{}); err != nil {
			panic(err) // no such flag
		}
	}
}

// leadingZero matches numbers that are octal for some YAML parsers, and decimal for others.
var leadingZero = regexp.MustCompile(`^0[0-9]+$`)

// Set gives a flag the value of a node, unless the flag is set already or the node is null. The flag must exist.
func Set(flags *pflag.FlagSet, name string, node *yaml.Node) error {
	f := flags.Lookup(name)
	var value any
	if err := node.Decode(&value); err != nil || f.Changed || value == nil {
		return err
	}
	if isText := f.Value.Type() == "string"; leadingZero.MatchString(node.Value) && (!isText || node.Style == 0) {
		advice := "Remove the zero at its start"
		if isText {
			advice = "Put it in quotes"
		}
		return fmt.Errorf("%s can't be %s. %s", name, node.Value, advice)
	}
	if slices.ContainsFunc(node.Content, func(part *yaml.Node) bool { return part.ShortTag() == "!!null" }) {
		return fmt.Errorf("%s has an empty entry", name)
	}
	if list, ok := value.([]any); ok && f.Annotations[TakesList] != nil {
		if len(list) == 0 && f.Annotations[NeedsEntry] != nil {
			return fmt.Errorf("%s is an empty list. Give an entry, or remove the setting", name)
		}
		return setEach(flags, name, node)
	}
	text, err := flagText(f, value)
	if err != nil {
		return err
	}
	return flags.Set(name, text)
}

// setEach sets a flag to each entry of a list, as it is written.
func setEach(flags *pflag.FlagSet, name string, list *yaml.Node) error {
	var entries []string
	if list.Decode(&entries) != nil {
		return fmt.Errorf("%s can't be a list with lists or mappings in it. Put each entry in quotes", name)
	}
	for _, entry := range entries {
		if err := flags.Set(name, entry); err != nil {
			return err
		}
	}
	return nil
}

// flagText returns a YAML value as it would be written on the command line. YAML reads 007 as the
// number 7, so a text that looks like a number needs quotes.
func flagText(f *pflag.Flag, value any) (string, error) {
	if text, ok := value.(string); ok {
		return text, nil
	}
	if mapping, ok := value.(map[string]any); ok && f.Annotations[TakesMapping] != nil {
		var pairs []string
		for name, entry := range mapping {
			pairs = append(pairs, fmt.Sprintf("%s=%v", name, entry))
		}
		return strings.Join(pairs, ","), nil
	}
	_, isBool := value.(bool)
	if kind := f.Value.Type(); kind == "string" || isBool != (kind == "bool") {
		return "", fmt.Errorf("%s can't be %v", f.Name, value)
	}
	return fmt.Sprint(value), nil
}
