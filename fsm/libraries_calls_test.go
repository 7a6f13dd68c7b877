package fsm_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const ownModule = "github.com/fencekv/fencekv/"

// needNoPin has the packages and calls whose results can't change an entry of the log.
var needNoPin = []string{
	// They only move, count or compare, so they have one right result.
	"cmp", "errors", "iter", "math", "bits", "maps", "sync", "atomic", "unsafe", "reflect", "io", "bufio", "btree", "sort.Search",
	"slices.Backward", "slices.BinarySearch", "slices.Clip", "slices.Clone", "slices.Collect", "slices.Compact", "slices.Concat",
	"slices.Contains", "slices.ContainsFunc", "slices.Delete", "slices.DeleteFunc", "slices.Equal", "slices.Grow", "slices.Index",
	"slices.IndexFunc", "slices.Insert", "slices.IsSorted", "slices.Sort", "slices.SortFunc", "slices.Values",
	"bytes.Clone", "bytes.Equal", "binary.MaxVarintLen64",
	"strings.Clone", "strings.Compare", "strings.Contains", "strings.ContainsAny", "strings.Count", "strings.Cut", "strings.CutPrefix",
	"strings.CutSuffix", "strings.HasPrefix", "strings.HasSuffix", "strings.Index", "strings.IndexByte", "strings.Join",
	"strings.LastIndexByte", "strings.Repeat", "strings.SplitSeq", "strings.Trim", "strings.TrimPrefix", "strings.TrimRight",
	"strings.TrimSuffix",
	// These word an error, place items in a node's own tables, or compress its own files.
	"fmt.Errorf", "maphash", "zstd.NewWriter", "zstd.SpeedFastest", "zstd.WithEncoderConcurrency", "zstd.WithEncoderLevel",
	// The pins of lazy.Regexp cover it.
	"regexp",
}

// notInTheLog has the parts of package document that only readers use.
var notInTheLog = []string{
	"charset.go", "document.go", "json.go", "marks.go", "merge.go", "readers.go", "sections.go", "switches.go", "Value", "ParseNumber",
}

// If this fails, a rule of the log has begun to use a library call whose results no test pins. Add it to pins.
func TestLibraryCallsArePinned(t *testing.T) {
	known := slices.Clone(needNoPin)
	for _, p := range pins {
		known = append(known, strings.Fields(p.calls)...)
	}
	calls := libraryCalls(t, "snapshot") // which imports fsm, and reads the image of a restore
	if calls["strconv.ParseFloat"] == "" {
		t.Fatal("the search has not reached package document")
	}
	for call, file := range calls {
		library, _, _ := strings.Cut(call, ".")
		if !slices.Contains(known, call) && !slices.Contains(known, library) {
			t.Errorf("%s uses %s", file, call)
		}
	}
}

// libraryCalls returns what a package and those of ours that it imports use of others, each with one of its files.
func libraryCalls(t *testing.T, first string) map[string]string {
	calls, packages := map[string]string{}, []string{first}
	for i := 0; i < len(packages); i++ {
		for name, file := range sourcesOf(t, packages[i]) {
			libraries := map[string]bool{}
			for _, spec := range file.Imports {
				imported, isOurs := strings.CutPrefix(strings.Trim(spec.Path.Value, `"`), ownModule)
				libraries[filepath.Base(imported)] = !isOurs
				if isOurs && !slices.Contains(packages, imported) {
					packages = append(packages, imported)
				}
			}
			ast.Inspect(file, func(node ast.Node) bool {
				switch node := node.(type) {
				case *ast.FuncDecl:
					return !isForReaders(packages[i], node.Name.Name)
				case *ast.SelectorExpr:
					if library, isName := node.X.(*ast.Ident); isName && libraries[library.Name] {
						calls[library.Name+"."+node.Sel.Name] = name
					}
				}
				return true
			})
		}
	}
	return calls
}

func isForReaders(dir, name string) bool {
	return dir == "internal/text/document" && slices.Contains(notInTheLog, name)
}

// sourcesOf returns the files of a package by name, without tests and without those that only readers use.
func sourcesOf(t *testing.T, dir string) map[string]*ast.File {
	names, err := filepath.Glob(filepath.Join("..", dir, "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	files := map[string]*ast.File{}
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") || isForReaders(dir, filepath.Base(name)) {
			continue
		}
		if files[name], err = parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution); err != nil {
			t.Fatal(err)
		}
	}
	return files
}
