package treecheck

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/treefile"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// shownEncrypted is how many encrypted files get a warning each.
const shownEncrypted = 10

// checkEncrypted refuses to write a key from a file that SOPS has encrypted. WarnOfEncrypted has the way through.
func checkEncrypted(w treefile.Tree, changes []tree.Change) error {
	if w.Encrypted == nil {
		return nil
	}
	isEncrypted := map[string]bool{}
	for _, e := range w.Encrypted {
		isEncrypted[cmp.Or(term.Mark(e.Path == "-", textfile.Stdin), e.Path)] = true
	}
	for _, c := range changes {
		if file, _ := treefile.SplitPosition(c.Want.Position); isEncrypted[file] {
			return fmt.Errorf("programs would get the ciphertext of %s, which SOPS has encrypted\n"+
				"Decrypt it with sops exec-file. To store the encrypted file itself, use fencekv put. Nothing was changed", term.Printable(file))
		}
	}
	return nil
}

// WarnOfEncrypted returns warnings for the files of w that SOPS has encrypted, each with a command that
// stores the decrypted values. args are those of the running command. It also works on the tree that comes
// with an error, because the ciphertext may be its cause.
func WarnOfEncrypted(w treefile.Tree, a *cli.App, args []string, f *treefile.Flags) (lines []string) {
	prefix := args[len(args)-1]
	for _, e := range w.Encrypted[:min(len(w.Encrypted), shownEncrypted)] {
		into, format, isParsed := e.PlainFormat()
		// Only one file can come from standard input. An override there must be YAML or JSON.
		isAlone, override := len(w.Encrypted) == 1 && isParsed && !e.InDir, slices.Index(f.Overrides, e.Path)
		inputIsFree := e.Path == "-" || w.Name != textfile.Stdin && !slices.Contains(f.Overrides, "-")
		run := term.Mark(e.InDir || override >= 0, "leave it out here and ") + "run"
		advice, command := "To use its values, run", ""
		switch {
		case f.Target != "" && isParsed && e.Path == "-":
			if format != "" && format != e.Given {
				advice = "To use its values, add format: " + string(format) + " to the target, and run"
			}
			command = a.Flags.Repeat([]string{f.Target}, nil)
		case f.Target != "" && isParsed: // a command without the target would also be without its rollout
			advice = `To use its values, write "-" in its place in the target` + term.Mark(format != "", " with format: "+string(format)) + ", and run"
			if e.InDir {
				advice = `To use its values, move it out of the directory, add "-" to the target's override, and run`
			}
			command = a.Flags.Repeat([]string{f.Target}, nil)
		case isAlone && inputIsFree && override < 0:
			command = a.Flags.Repeat([]string{"-", prefix}, map[string][]string{"format": strings.Fields(string(format))})
		case isAlone && inputIsFree && format == "":
			overrides := slices.Replace(slices.Clone(f.Overrides), override, override+1, "-")
			command = a.Flags.Repeat(args, map[string][]string{"override": overrides})
		case isParsed:
			advice = "To store its values at once, without your other files and flags, " + run
			command = a.Flags.Suggest("apply"+term.Mark(format != "", " --format "+string(format)), "-", prefix+e.Under)
		default:
			advice = "To store it as one value, " + run
			command = a.Flags.Suggest("put", prefix+cmp.Or(e.Key, filepath.Base(e.Path)), "-")
		}
		lines = append(lines, e.Warning(advice, into, command)...)
	}
	if more := len(w.Encrypted) - shownEncrypted; more > 0 {
		lines = append(lines, fmt.Sprintf("warning: SOPS has also encrypted %d more of the files", more))
	}
	return lines
}
