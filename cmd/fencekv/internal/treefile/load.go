package treefile

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"sync/atomic"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/sops"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/internal/sys/memory"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// loadPath reads a file or a directory.
func loadPath(a *cli.App, path, prefix string, f *Flags) (Tree, error) {
	info, err := os.Stat(path)
	isDir := path != "-" && err == nil && info.IsDir()
	mayBeForFolder := f.Target != "" || f.isOverride || slices.ContainsFunc(f.Overrides, IsDir)
	switch {
	case isDir && (f.format != "" || f.document != 0):
		return Tree{}, fmt.Errorf("%s is a directory, but --format and --document are for one file\nTo parse the files in it, use --files sections or --files merged", path)
	case isDir:
		return loadDir(a, path, f)
	case f.files != "" && !mayBeForFolder && (err == nil || path == "-"):
		return Tree{}, fmt.Errorf("--files is for a directory, and %s is none", path)
	}
	return loadFile(a, path, prefix, f)
}

func loadDir(a *cli.App, path string, f *Flags) (t Tree, err error) {
	files, known := map[string]tree.Files{"values": tree.Values, "sections": tree.Sections, "merged": tree.Merged}[cmp.Or(f.files, "values")]
	switch {
	case !known:
		return t, fmt.Errorf("--files %q must be values, sections or merged", f.files)
	case f.keepNewline && files != tree.Values:
		return t, fmt.Errorf("%s does not go with %s", f.wording().Name("keep-newline"), f.wording().Set("files", f.files))
	case f.expand && files == tree.Values && !f.ExpandsAnOverride():
		return t, fmt.Errorf("%s needs %s or %s, because other files are not parsed",
			f.wording().Name("expand"), f.wording().Set("files", "sections"), f.wording().Set("files", "merged"))
	case f.keepNewline:
		files = tree.ExactValues
	}
	progress, hide := showReading(a, path, "files")
	defer hide()
	t.Untyped = true
	if files == tree.Values || files == tree.ExactValues {
		t.Dir = path
	}
	t.Tree, t.Kinds, err = tree.Reader{Files: files, Expand: f.expand, Progress: progress}.LoadKinds(path)
	if err := findPlan(t.Tree); err != nil {
		return Tree{}, err
	}
	if f.parsesFiles() && err == nil {
		if err := t.inspectParsed(path, files); err != nil {
			return Tree{}, err
		}
	}
	t.Encrypted = findEncrypted(path, files, t.Tree, mistakesIn(err))
	if f.files != "" {
		t.findOtherMeanings(f, readAgain)
		t.markQuoted(readAgain)
	}
	return t, err
}

// readAgain returns a file of a directory. It is empty if that fails.
func readAgain(file string) (tree.Format, []byte) {
	format, _ := tree.FormatOf(file)
	text, _ := textfile.Read(file, textfile.MaxData)
	return format, text
}

// HasTypes reports whether a format tells numbers and booleans from strings.
func HasTypes(f tree.Format) bool { return f == tree.YAML || f == tree.JSON || f == tree.TOML }

// loadFile reads a file of configuration or an export. It reads only once, so path can be a pipe.
func loadFile(a *cli.App, path, prefix string, f *Flags) (t Tree, err error) {
	name, text, err := textfile.ReadArg(path, a.Stdin, f.MaxBytes())
	if err != nil {
		return t, err
	}
	if IsPlan(text) {
		return t, fmt.Errorf("%s is a saved plan, not configuration\nGive it to diff or apply without a prefix. Nothing was changed", name)
	}
	if file, isEncrypted := sops.Detect(path, text); isEncrypted {
		t.Encrypted = []EncryptedFile{{File: file, Given: tree.Format(f.format)}}
	}
	progress, hide := showReading(a, name, "lines")
	defer hide()
	named, unknown := tree.FormatOf(path)
	if path == "-" {
		named = tree.YAML
	}
	format := cmp.Or(tree.Format(f.format), named)
	if format != tree.TOML { // a table begins like a list of Consul
		format = cmp.Or(detectExport(text, f.MaxEntries()), format)
	}
	switch {
	case format == "":
		return t, fmt.Errorf("%w\nGive the file such an ending%s", unknown, term.Mark(f.Target == "", ", or use --format"))
	case f.document != 0 && format != tree.YAML && format != tree.Properties:
		return t, errors.New("--document is only for YAML and properties")
	case f.expand && format != tree.Env && !f.ExpandsAnOverride():
		return t, errors.New("--expand is only for .env files")
	case format == formatConsul || format == formatEtcd:
		imported, err := importTree(name, format, text, prefix, f)
		imported.Encrypted = t.Encrypted
		return imported, err
	case f.document > 0 && format == tree.Properties:
		if text, err = onlyDocument(name, text, f.document); err != nil {
			return t, err
		}
	case f.document <= 1 && format == tree.YAML && bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) && json.Valid(text):
		format = tree.JSON // the parser of YAML refuses some of it, such as "\ud83d\ude00"
	}
	t.Format, t.Untyped, t.text = format, !HasTypes(format), text
	reader := tree.Reader{Document: f.document, Expand: f.expand, Large: f.InParts, MaxEntries: f.MaxEntries(), Progress: progress}
	if t.Tree, t.Kinds, err = reader.ParseKinds(name, format, text); errors.Is(err, tree.ErrFormat) {
		err = fmt.Errorf("--format %w, or consul or etcd for an export", err)
	}
	hasOwnRule := path == "-" && len(t.Tree) == 0
	if !hasOwnRule && mayBeEmpty(maps.Keys(t.Tree)) {
		if has := findEmptiness(format, text); has != "" {
			t.Empty = []EmptyFile{{Path: name, Has: has}}
		}
	}
	read := func(string) (tree.Format, []byte) { return format, text }
	if f.document == 0 || format != tree.YAML {
		t.findOtherMeanings(f, read)
	}
	t.markQuoted(read)
	return t, err
}

// MaxBytes returns the largest size of a file. With --in-parts every export must fit, so the only
// limit is the memory, which has to hold the text and its values.
func (f *Flags) MaxBytes() int {
	if !f.InParts {
		return textfile.MaxData
	}
	if half := memory.Available() >> 21 << 20; half > 0 { // in whole MiB
		return int(min(max(half, textfile.MaxData), textfile.Unlimited))
	}
	return textfile.Unlimited
}

// MaxEntries returns the largest number of names and list items in a file. Each takes about a kilobyte.
func (f *Flags) MaxEntries() int {
	if !f.InParts {
		return textfile.MaxEntries
	}
	if kilobytes := memory.Available() >> 10; kilobytes > 0 {
		return int(min(max(kilobytes, textfile.MaxEntries), textfile.Unlimited))
	}
	return textfile.Unlimited
}

// isTooBig reports whether a file was refused for its bytes or entries, which --in-parts allows.
func isTooBig(name string, err error) bool {
	mistake, ok := errors.AsType[*textfile.Error](err)
	return ok && mistake.File == name && (mistake.Limit == textfile.MaxData || mistake.Limit == textfile.MaxEntries)
}

// showReading shows how many lines or files a tree.Reader has read.
func showReading(a *cli.App, name, unit string) (progress func(done, total int), hide func()) {
	var read, all atomic.Int64
	hide = a.Progress.ShowFunc(func() string {
		if all.Load() == 0 {
			return "reading " + name
		}
		return fmt.Sprintf("reading %s: %d of %d %s", name, read.Load(), all.Load(), unit)
	})
	return func(done, total int) {
		all.Store(int64(total))
		read.Store(int64(done))
	}, hide
}
