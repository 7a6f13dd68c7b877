package targets

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v4"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/flagfile"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/help"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/plans"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/rollout"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/treefile"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/internal/text/textfile"
	"github.com/fencekv/fencekv/internal/text/yamlfile"
)

// keys are all that a target can have. A new flag is no key until it is listed here.
var keys = slices.Concat(
	[]string{treefile.TargetMark, "prefix", "source", "override", "expand-overrides", "exclude", "prune", "record-kinds", "in-parts"},
	treefile.ParsingFlags, rollout.StrategyFlags)

// onlyFlags are the flags that people may expect in a target.
var onlyFlags = append([]string{"addr", "context", "auth-token-file", "cacert", "check", "no-lock", "reason", rollout.TakeOverFlag, rollout.UnattendedFlag, "wait", "yes"}, plans.ExceptionFlags...)

var choices = map[string][]string{
	"files":  {"sections", "merged", "values"},
	"format": {"yaml", "json", "toml", "env", "properties", "consul", "etcd"},
}

// expected describes the values for each type of flag.
var expected = map[string]string{
	"bool":        "true or false",
	"int":         "a whole number",
	"duration":    "a time with its unit, such as 90s or 5m",
	"string":      "a text that is not empty. Put a number in quotes",
	"stringArray": "a list of texts, such as [a, b]",
	"stringSlice": "a list such as [each, 25%], or [] for none",
}

// reader parses a target with its own set of flags, so that each key means what its flag means.
type reader struct {
	Target
	flags        *pflag.FlagSet
	planFlags    plans.Flags
	rolloutFlags rollout.Flags
	lines        map[string]int // of the keys that the file has
}

func newReader(path string) *reader {
	var cmd cobra.Command
	r := &reader{Target: Target{Path: path}, flags: cmd.Flags(), lines: map[string]int{}}
	r.planFlags.Define(&cmd)
	r.rolloutFlags.Define(&cmd)
	r.flags.IntVar(&r.planFlags.TargetVersion, treefile.TargetMark, 0, "")
	r.flags.StringVar(&r.Prefix, "prefix", "", "")
	r.flags.StringVar(&r.Source, "source", "", "")
	flagfile.Annotate(r.flags, flagfile.TakesList, "override", "exclude", "stages")
	return r
}

var bareDash = regexp.MustCompile(`(?m):[ \t]+-[ \t]*(#.*)?$`)

func (r *reader) read(text []byte) error {
	mapping, err := yamlfile.ParseOne(r.Path, text)
	if at := bareDash.FindIndex(text); err != nil && at != nil {
		return &textfile.Error{File: r.Path, Line: textfile.LineAt(text, at[0]), Text: "YAML takes this dash for a list\nFor standard input, write \"-\" with the quotes"}
	}
	if err != nil {
		return err
	}
	for name, value := range yamlfile.Pairs(mapping) {
		r.lines[name.Value] = name.Line
		if err := r.set(name.Value, value); err != nil {
			return r.errorAt(name.Value, err)
		}
	}
	return nil
}

// errorAt puts the file and the line of a key before err.
func (r *reader) errorAt(key string, err error) error {
	return &textfile.Error{File: r.Path, Line: r.lines[key], Text: err.Error()}
}

func (r *reader) set(name string, value *yaml.Node) error {
	switch {
	case slices.Contains(onlyFlags, name):
		return fmt.Errorf("a target has no key %s, because it only describes the configuration\nPass --%[1]s on the command line", name)
	case !slices.Contains(keys, name):
		return fmt.Errorf("a target has no key %+q\n%s", name, suggest(name, keys))
	}
	flag := r.flags.Lookup(name)
	if list, isList := flag.Value.(pflag.SliceValue); isList {
		_ = list.Replace(nil) // drops the default, and can't fail for texts
	}
	if !isPlain(value) || flagfile.Set(r.flags, name, value) != nil {
		return fmt.Errorf("%s must be %s", name, expected[flag.Value.Type()])
	}
	return r.check(name, flag.Value.String())
}

// isPlain reports whether a node is a value or a list of values, none of which is empty.
func isPlain(node *yaml.Node) bool {
	if node.Kind == yaml.SequenceNode {
		return !slices.ContainsFunc(node.Content, func(entry *yaml.Node) bool { return !isPlain(entry) })
	}
	return node.Value != "" && node.ShortTag() != "!!null"
}

// check returns an error if a value has the right type, and is still wrong.
func (r *reader) check(name, value string) error {
	switch {
	case textfile.FindInvisible(value) != "":
		return fmt.Errorf("%s contains %s\nType the line again", name, textfile.FindInvisible(value))
	case strings.Contains(value, "${") || strings.Contains(value, "{{"):
		return errors.New("a target has no variables\nWrite one target for each environment")
	case name == treefile.TargetMark && value != "1" && value != "2":
		return fmt.Errorf("%s must be 1 or 2\nA higher number needs a newer fencekv", name)
	case name == "prefix":
		return trees.ParsePrefix(value)
	case choices[name] != nil && !slices.Contains(choices[name], value):
		return fmt.Errorf("%s can't be %+q\n%s", name, value, suggest(value, choices[name]))
	}
	if err := r.rolloutFlags.CheckValues(); err != nil {
		return errors.New(strings.ReplaceAll(err.Error(), "--", "")) // a key is its flag without the dashes
	}
	return nil
}

// suggest names the right word that is nearest to a wrong one, or else all of them.
func suggest(wrong string, right []string) string {
	if similar := help.Similar(wrong, right); len(similar) > 0 {
		return "Did you mean " + strings.Join(similar, " or ") + "?"
	}
	return "Choose from: " + strings.Join(right, ", ")
}
