package main

import (
	"errors"
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
)

// excusedFlags are the flags that a command may name without having them.
var excusedFlags = map[string]string{
	// They are in shared code, behind a condition that the command never meets.
	"import": "exclude in-parts override prune",
	"dev":    "bake expand min-consumers override rollout-timeout stages",

	// The words around them say which other command is meant.
	"access login":   "max-ttl",
	"apply":          "watch",
	"backup":         "min-epoch",
	"diff":           "check watch",
	"locks show":     "at",
	"locks touch":    "fence",
	"migrate":        "join",
	"rollout accept": "bake",
	"tls":            "data join join-secret-file peers tls-ca tls-cert tls-client-ca tls-key",
	"verify":         "min-epoch",
}

// If this fails, a command advises a flag that only other commands have, because it shares their code.
func TestCommandsHaveTheFlagsThatTheyAdvise(t *testing.T) {
	t.Parallel()
	root, code := rootCommand(&cli.App{Stderr: io.Discard}), readCommandCode(t)
	// One function can make several commands. Its code may then advise the flags of each.
	made := map[types.Object][]*cobra.Command{}
	cli.Walk(root, func(cmd *cobra.Command) {
		for maker, d := range code {
			if slices.Contains(d.texts, cmd.Short) {
				made[maker] = append(made[maker], cmd)
			}
		}
	})
	if len(made) < 50 {
		t.Errorf("found the code of only %d commands", len(made))
	}
	for maker, commands := range made {
		name := strings.TrimPrefix(commands[0].CommandPath(), "fencekv ")
		seen := map[types.Object]bool{}
		for other := range made {
			seen[other] = other != maker
		}
		for _, text := range code.textsFrom(maker, seen) {
			for _, flag := range unknownFlags(root, commands, text) {
				if !slices.Contains(strings.Fields(excusedFlags[name]), flag) {
					t.Errorf("%s has no flag --%s, but may print %.200q", name, flag, text)
				}
			}
		}
	}
}

var (
	lowercaseWord = regexp.MustCompile(`[a-z][a-z-]*`)
	// ownLine matches a text that is a whole command line. TestSuggestedCommands parses those.
	ownLine = regexp.MustCompile(`^(run |use )?fencekv .*$`)
)

// unknownFlags returns the flags in a text that belong to none of the running commands, and to none that it names.
// A text about a node may also have the flags of serve.
func unknownFlags(root *cobra.Command, running []*cobra.Command, text string) []string {
	mentioned := flagsIn(ownLine.ReplaceAllString(text, ""))
	if mentioned == nil {
		return nil
	}
	words := lowercaseWord.FindAllString(strings.ReplaceAll(text, "node", "serve"), -1)
	known := []string{"help"}
	var add func(cmd *cobra.Command, isNamed bool)
	add = func(cmd *cobra.Command, isNamed bool) {
		if isNamed || slices.Contains(running, cmd) || slices.Contains(running, cmd.Parent()) {
			for _, flags := range []*pflag.FlagSet{cmd.LocalFlags(), cmd.InheritedFlags()} {
				flags.VisitAll(func(f *pflag.Flag) { known = append(known, f.Name) })
			}
		}
		for _, sub := range cmd.Commands() {
			add(sub, slices.Contains(words, sub.Name()))
		}
	}
	add(root, true)
	return slices.DeleteFunc(mentioned, func(flag string) bool { return slices.Contains(known, flag) })
}

// declaration is a function, a variable or a constant.
type declaration struct {
	texts []string
	uses  []types.Object
}

// commandCode has the declarations of the packages under internal.
type commandCode map[types.Object]*declaration

// textsFrom returns the texts of a declaration, and of all that it uses, unless they are in seen.
func (c commandCode) textsFrom(name types.Object, seen map[types.Object]bool) []string {
	if c[name] == nil || seen[name] {
		return nil
	}
	seen[name] = true
	texts := slices.Clone(c[name].texts)
	for _, used := range c[name].uses {
		texts = append(texts, c.textsFrom(used, seen)...)
	}
	return texts
}

// codeReader resolves the names in the packages under internal. It reads no other package, which keeps it quick.
type codeReader struct {
	files    *token.FileSet
	packages map[string]*types.Package
	code     commandCode
}

const commandPackages = "github.com/fencekv/fencekv/cmd/fencekv/internal/"

func readCommandCode(t *testing.T) commandCode {
	r := &codeReader{token.NewFileSet(), map[string]*types.Package{}, commandCode{}}
	dirs, err := filepath.Glob("internal/*")
	for _, dir := range dirs {
		_, unread := r.Import(commandPackages + filepath.Base(dir))
		err = errors.Join(err, unread)
	}
	if err != nil {
		t.Fatal(err)
	}
	return r.code
}

// Import implements types.Importer.
func (r *codeReader) Import(path string) (*types.Package, error) {
	dir, isOurs := strings.CutPrefix(path, commandPackages)
	if !isOurs {
		return nil, errors.ErrUnsupported
	}
	if r.packages[path] != nil {
		return r.packages[path], nil
	}
	listed, err := build.ImportDir(filepath.Join("internal", dir), 0)
	if err != nil {
		return nil, err
	}
	var files []*ast.File
	for _, name := range listed.GoFiles {
		file, err := parser.ParseFile(r.files, filepath.Join(listed.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		files = append(files, file)
	}
	info := &types.Info{Defs: map[*ast.Ident]types.Object{}, Uses: map[*ast.Ident]types.Object{}}
	config := types.Config{Importer: r, Error: func(error) {}}
	r.packages[path], _ = config.Check(path, r.files, files, info) // the names of other packages are errors

	// All commands share package cli, so it asks the running one which flags it has.
	if dir == "cli" {
		return r.packages[path], nil
	}
	for _, file := range files {
		ast.Inspect(file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.FuncDecl:
				r.code[info.Defs[n.Name]] = readDeclaration(n, info)
			case *ast.ValueSpec:
				r.code[info.Defs[n.Names[0]]] = readDeclaration(n, info)
			default:
				return true
			}
			return false
		})
	}
	return r.packages[path], nil
}

func readDeclaration(n ast.Node, info *types.Info) *declaration {
	d := &declaration{texts: stringsIn(n)}
	ast.Inspect(n, func(n ast.Node) bool {
		if name, ok := n.(*ast.Ident); ok && info.Uses[name] != nil {
			d.uses = append(d.uses, info.Uses[name])
		}
		return true
	})
	return d
}
