// Package targets reads target files. A target says which files go under which prefix, and how their changes are
// rolled out. It only fills in the flags of diff and apply.
//
// Pull requests change targets, and CI reads them with its credentials. So a target is only data: it names no
// cluster and no command, and can't reach a file outside its directory.
package targets

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/plans"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/rollout"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/treefile"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// Example is the advice for a target that is incomplete.
const Example = "A target has at least three lines, such as:\n  fencekvTarget: 2\n  prefix: app/web/\n  source: web.yaml"

// Target is a target file, with its defaults filled in. Its paths are those that this process can open.
type Target struct {
	Path     string
	Prefix   string
	Source   string // or - for standard input
	Files    treefile.Flags
	Prune    bool
	Strategy plans.Strategy
}

// Load reads the target at path. It returns nil if that is anything else, and never reads from a pipe.
func Load(path string) (*Target, error) {
	if info, err := os.Stat(path); path == "-" || err != nil || !info.Mode().IsRegular() {
		return nil, nil
	}
	data, err := textfile.ReadBytes(path, textfile.MaxSettings)
	if err != nil || !treefile.IsTarget(data) { // the caller tries it as another kind of file, and reports the error
		return nil, nil
	}
	text, err := textfile.Decode(path, data)
	if err != nil {
		return nil, err
	}
	r := newReader(path)
	if err := r.read(text); err != nil {
		return nil, err
	}
	if err := r.complete(); err != nil {
		return nil, err
	}
	return &r.Target, nil
}

// ReadsStdin reports whether one of the target's files is standard input.
func (t *Target) ReadsStdin() bool { return t.Source == "-" || slices.Contains(t.Files.Overrides, "-") }

// Fill gives the flags of diff or apply the values of the target. Those of a rollout on the command line win.
func (t *Target) Fill(cmd *cobra.Command, f *plans.Flags, r *rollout.Flags) error {
	for _, name := range plans.MakingFlags {
		if name != "in-parts" && cmd.Flags().Changed(name) {
			return fmt.Errorf("--%s does not go with a target, because only the target says which keys are stored\nLeave it out, or edit %s", name, t.Path)
		}
	}
	inParts := f.InParts
	f.Flags, f.Prune = t.Files, t.Prune
	if cmd.Flags().Changed("in-parts") {
		f.InParts = inParts
	}
	_, err := r.Adopt(t.Strategy, t.Path)
	f.Strategy = r.Strategy()
	return err
}

// complete checks the keys together, and fills in the defaults.
func (r *reader) complete() error {
	for _, name := range []string{treefile.TargetMark, "prefix", "source"} {
		if r.lines[name] == 0 {
			return r.errorAt(name, errors.New("the key "+name+" is missing\n"+Example))
		}
	}
	r.Files, r.Strategy = r.planFlags.Flags, r.rolloutFlags.Strategy()
	r.Files.Target = r.Path
	r.Prune = r.planFlags.Prune || r.lines["prune"] == 0
	if r.ReadsStdin() && r.lines["prune"] == 0 {
		return r.errorAt("prune", errors.New("a target that reads standard input must say whether to delete the keys that the input lacks\n"+
			"Add the line prune: true or prune: false"))
	}
	if err := r.resolvePaths(); err != nil {
		return err
	}
	if err := r.checkDirectories(); err != nil || treefile.IsDir(r.Source) {
		return err
	}
	return r.checkFormat()
}

// checkDirectories checks the keys that are only for a directory, or only for a single file.
func (r *reader) checkDirectories() error {
	isDir := treefile.IsDir(r.Source)
	hasFolder := r.Files.TargetVersion >= 2 && slices.ContainsFunc(r.Files.Overrides, treefile.IsDir)
	const howToRead = ", so say how to read it. Add one of these lines:\n" +
		"  files: sections  # the keys of web.yaml go under web/\n" +
		"  files: merged    # the keys of all files go side by side\n" +
		"  files: values    # each file is the value of one key"
	switch {
	case r.lines["files"] != 0:
	case isDir:
		return r.errorAt("source", errors.New("source is a directory"+howToRead))
	case hasFolder:
		return r.errorAt("override", errors.New("override has a directory"+howToRead))
	}
	var misplaced []string
	meant := "directory"
	switch {
	case isDir:
		misplaced, meant = []string{"format", "document", "from"}, "single file"
	case !hasFolder:
		misplaced = []string{"files", "keep-newline"}
	}
	for _, name := range misplaced {
		if r.lines[name] != 0 {
			return r.errorAt(name, fmt.Errorf("%s is only for a source that is a %s\nRemove this line", name, meant))
		}
	}
	return nil
}

// checkFormat checks the keys that depend on the format of a single file, so that an error has their line.
func (r *reader) checkFormat() error {
	named, _ := tree.FormatOf(r.Source)
	if r.Source == "-" {
		named = tree.YAML
	}
	valueOf := func(name string) string { return r.flags.Lookup(name).Value.String() }
	switch format := cmp.Or(tree.Format(valueOf("format")), named); {
	case format == "":
		return r.errorAt("source", errors.New("the name of this file doesn't tell its format\nAdd a line such as format: yaml"))
	case valueOf("expand") == "true" && format != tree.Env && !r.Files.ExpandsAnOverride():
		return r.errorAt("expand", errors.New("expand is only for .env files\nRemove this line. For the overrides of version 1, use expand-overrides"))
	case valueOf("document") != "0" && format != tree.YAML && format != tree.Properties:
		return r.errorAt("document", errors.New("document is only for YAML and properties\nRemove this line"))
	}
	return nil
}
