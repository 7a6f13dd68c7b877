package treefile

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/sops"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// shownEncrypted is how many encrypted files get a warning each.
const shownEncrypted = 10

// encryptedFile is a file that SOPS has encrypted, and that was read as it is.
type encryptedFile struct {
	sops.File
	given tree.Format // by --format
	inDir bool
	key   string // without the prefix, if the whole file is one value
	under string // the section of its keys otherwise
}

// findEncrypted returns the encrypted files of a directory. mistakes name those that could not be parsed.
func findEncrypted(dir string, files tree.Files, values tree.Tree, mistakes Mistakes) (found []encryptedFile) {
	suspects := map[string]bool{}
	for _, v := range values {
		if sops.HasCiphertext(v.Data) {
			file, _ := splitPosition(v.Position)
			suspects[file] = true
		}
	}
	for _, m := range mistakes {
		if _, err := tree.FormatOf(m.File); err == nil && isRegular(m.File) {
			suspects[m.File] = true
		}
	}
	top, _ := filepath.EvalSymlinks(dir) // as the positions have it
	for _, file := range slices.Sorted(maps.Keys(suspects)) {
		format, text := readAgain(file)
		detected, isEncrypted := sops.Detect(file, text)
		relative, err := filepath.Rel(top, file)
		if !isEncrypted || err != nil {
			continue
		}
		e := encryptedFile{File: detected, inDir: true}
		folder, name := path.Split(filepath.ToSlash(relative))
		switch {
		case format == "" || !strings.Contains(name, ".") || files != tree.Sections && files != tree.Merged:
			e.key = folder + name
		case files == tree.Sections && sectionOf(name) != "":
			e.under = folder + sectionOf(name) + "/"
		default:
			e.under = folder
		}
		found = append(found, e)
	}
	return found
}

// sectionOf returns a file's name without the part that says its format: db for db.yaml, and prod for .env.prod.
func sectionOf(name string) string {
	if _, err := tree.FormatOf("x" + path.Ext(name)); err == nil {
		return strings.TrimSuffix(name, path.Ext(name))
	}
	return name[len(".env."):]
}

// WarnOfEncrypted returns warnings for the files of w that SOPS has encrypted, each with a command that
// stores the decrypted values. args are those of the running command. It also works on the tree that comes
// with an error, because the ciphertext may be its cause.
func (w Tree) WarnOfEncrypted(a *cli.App, args []string, f *Flags) (lines []string) {
	prefix := args[len(args)-1]
	for _, e := range w.encrypted[:min(len(w.encrypted), shownEncrypted)] {
		into, format, isParsed := e.plainFormat()
		// Only one file can come from standard input. An override there must be YAML or JSON.
		isAlone, override := len(w.encrypted) == 1 && isParsed && !e.inDir, slices.Index(f.Overrides, e.Path)
		inputIsFree := e.Path == "-" || w.name != textfile.Stdin && !slices.Contains(f.Overrides, "-")
		run := term.Mark(e.inDir || override >= 0, "leave it out here and ") + "run"
		advice, command := "To use its values, run", ""
		switch {
		case f.Target != "" && isParsed && e.Path == "-":
			if format != "" && format != e.given {
				advice = "To use its values, add format: " + string(format) + " to the target, and run"
			}
			command = a.Flags.Repeat([]string{f.Target}, nil)
		case f.Target != "" && isParsed: // a command without the target would also be without its rollout
			advice = `To use its values, write "-" in its place in the target` + term.Mark(format != "", " with format: "+string(format)) + ", and run"
			if e.inDir {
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
			command = a.Flags.Suggest("apply"+term.Mark(format != "", " --format "+string(format)), "-", prefix+e.under)
		default:
			advice = "To store it as one value, " + run
			command = a.Flags.Suggest("put", prefix+cmp.Or(e.key, filepath.Base(e.Path)), "-")
		}
		lines = append(lines, e.Warning(advice, into, command)...)
	}
	if more := len(w.encrypted) - shownEncrypted; more > 0 {
		lines = append(lines, fmt.Sprintf("warning: SOPS has also encrypted %d more of the files", more))
	}
	return lines
}

// plainFormat returns the format that SOPS should print, and the --format that reads it from standard input,
// which is empty for the default. A file that is not parsed is one value.
func (e encryptedFile) plainFormat() (into sops.Format, format tree.Format, isParsed bool) {
	named, err := tree.FormatOf(e.Path)
	if err != nil { // such as web.toml.enc
		named, _ = tree.FormatOf(strings.TrimSuffix(e.Path, filepath.Ext(e.Path)))
	}
	meant := cmp.Or(e.given, named)
	if e.given == tree.JSON || e.given == tree.YAML { // that may describe only what SOPS has written
		meant = cmp.Or(named, tree.YAML)
	}
	switch isLines := e.Format == sops.Dotenv || e.Format == sops.INI; {
	case e.key != "", e.Format == sops.Binary && meant == "" && e.Path != "-":
		return e.Format, "", false
	case meant == formatConsul, meant == formatEtcd, isLines && meant == tree.Properties, e.Format == sops.Binary && meant != tree.YAML:
		return e.Format, meant, true
	case e.Format == sops.Dotenv:
		return e.Format, tree.Env, true
	case e.Format == sops.INI: // which fencekv doesn't read
		return sops.JSON, "", true
	}
	return e.Format, "", true
}
