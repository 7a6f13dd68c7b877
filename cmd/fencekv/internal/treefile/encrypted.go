package treefile

import (
	"cmp"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/sops"
)

// EncryptedFile is a file that SOPS has encrypted, and that was read as it is.
type EncryptedFile struct {
	sops.File
	Given tree.Format // by --format
	InDir bool
	Key   string // without the prefix, if the whole file is one value
	Under string // the section of its keys otherwise
}

// findEncrypted returns the encrypted files of a directory. mistakes name those that could not be parsed.
func findEncrypted(dir string, files tree.Files, values tree.Tree, mistakes Mistakes) (found []EncryptedFile) {
	suspects := map[string]bool{}
	for _, v := range values {
		if sops.HasCiphertext(v.Data) {
			file, _ := SplitPosition(v.Position)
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
		e := EncryptedFile{File: detected, InDir: true}
		folder, name := path.Split(filepath.ToSlash(relative))
		switch {
		case format == "" || !strings.Contains(name, ".") || files != tree.Sections && files != tree.Merged:
			e.Key = folder + name
		case files == tree.Sections && SectionOf(name) != "":
			e.Under = folder + SectionOf(name) + "/"
		default:
			e.Under = folder
		}
		found = append(found, e)
	}
	return found
}

// SectionOf returns a file's name without the part that says its format: db for db.yaml, and prod for .env.prod.
func SectionOf(name string) string {
	if _, err := tree.FormatOf("x" + path.Ext(name)); err == nil {
		return strings.TrimSuffix(name, path.Ext(name))
	}
	return name[len(".env."):]
}

// PlainFormat returns the format that SOPS should print, and the --format that reads it from standard input,
// which is empty for the default. A file that is not parsed is one value.
func (e EncryptedFile) PlainFormat() (into sops.Format, format tree.Format, isParsed bool) {
	named, err := tree.FormatOf(e.Path)
	if err != nil { // such as web.toml.enc
		named, _ = tree.FormatOf(strings.TrimSuffix(e.Path, filepath.Ext(e.Path)))
	}
	meant := cmp.Or(e.Given, named)
	if e.Given == tree.JSON || e.Given == tree.YAML { // that may describe only what SOPS has written
		meant = cmp.Or(named, tree.YAML)
	}
	switch isLines := e.Format == sops.Dotenv || e.Format == sops.INI; {
	case e.Key != "", e.Format == sops.Binary && meant == "" && e.Path != "-":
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
