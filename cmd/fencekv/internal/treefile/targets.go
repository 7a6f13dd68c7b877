package treefile

import (
	"fmt"
	"path"
	"slices"

	"github.com/fencekv/fencekv/internal/text/lazy"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// TargetMark is the key that makes a file a target.
const TargetMark = "fencekvTarget"

// targetMark also matches the mark as people mistype it, so that they get an error about that.
var targetMark = lazy.Regexp(`(?im)^(?:\{(?:.*,)?)?[\s\p{Z}\p{Cf}]*["']?fencekv[-_ ]?target["']?[\s\p{Z}\p{Cf}]*:`)

// IsTarget reports whether a file is meant as a target, even a wrong one.
func IsTarget(data []byte) bool {
	text, _ := textfile.DecodeValue(data)
	return targetMark().Match(text)
}

// isStrict reports whether files are read as a target of version 2 reads them.
func (f *Flags) isStrict() bool { return f.TargetVersion >= 2 }

// checkTargetInput refuses an empty standard input. The command line doesn't show that a target needs input, and
// without it the defaults of the other files would replace the passwords.
func (t *Tree) checkTargetInput(f *Flags) error {
	if f.Target == "" || t.Name != textfile.Stdin || len(t.Tree)+len(t.Mistakes) > 0 {
		return nil
	}
	return fmt.Errorf("standard input has no keys, but %s takes values from it\nPass them in, or check the program that should. Nothing was changed", textfile.Quote(f.Target))
}

// checkTargets refuses a target among the files.
func (t *Tree) checkTargets(f *Flags) error {
	var files []string
	for key, v := range t.Tree {
		if path.Base(key) == TargetMark || f.Target != "" && IsTarget(v.Data) {
			file, _ := SplitPosition(v.Position)
			files = append(files, file)
		}
	}
	if files == nil {
		return nil
	}
	file := textfile.Quote(slices.Min(files))
	if f.Target != "" {
		return fmt.Errorf("%s is a target, and would be stored as configuration\nKeep the files of source and override apart from targets, such as in config/. Nothing was changed", file)
	}
	return fmt.Errorf("%s is a target, and would be stored as configuration\nGive it to apply without a prefix, and keep it apart from the files that it names. Nothing was changed", file)
}
