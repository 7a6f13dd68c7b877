//go:build linux

package clients

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/clients/javascript"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/counterparts"
)

// If this fails, a program in Node.js writes twice, learns the wrong outcome or works without its
// lock, or an example in docs/develop/javascript.md is wrong.
func TestJavaScript(t *testing.T) {
	command := counterparts.JavaScript(t).Run("main.js")
	if _, err := exec.LookPath(command[0]); err != nil {
		t.Skip("needs Node.js: apt-get install nodejs")
	}
	stories := exec.Command(command[0], command[1:]...)
	stories.Dir = newNodeProject(t).dir
	t.Log(drive(t, stories))
}

// If this fails, the type declarations don't fit the module, the answers of a node, the stories or
// the examples.
func TestJavaScriptTypes(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("tsc"); err != nil {
		t.Skip("needs TypeScript: apt-get install node-typescript")
	}
	p := newNodeProject(t)
	p.write("implementation.js", "// @ts-nocheck\n"+javascript.Source()+"export { Config, Lock, Registration };\n")
	answers := `import type * as declared from "fencekv"; import type { Describes, True } from "./types.js";`
	for name, answer := range map[string]any{
		"Written": wire.Written{}, "Committed": wire.Committed{}, "Granted": wire.Granted{}, "Renewed": wire.Renewed{},
		"Changed": wire.Changed{}, "Entry": wire.Entry{}, "List": wire.List{}, "ListedKey": wire.ListedKey{},
		"WatchedKey": wire.WatchedKey{}, "LockState": wire.Lock{}, "Locks": wire.Locks{}, "Fate": wire.Fate{},
		"Problem": wire.Problem{}, "Changes": wire.Changes{}, "Diff": wire.Diff{}, "Policy": wire.Policy{},
	} {
		answers += fmt.Sprintf("\ntype %s = True<Describes<declared.%[1]s, %s>>;", name, typeScriptOf(reflect.TypeOf(answer)))
	}
	p.write("answers.ts", answers)
	if output, err := exec.Command("tsc", "--pretty", "--project", p.dir).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
}

// nodeProject is a folder with the stories, the examples of the guide, and the installed package.
type nodeProject struct {
	t   *testing.T
	dir string
}

func newNodeProject(t *testing.T) nodeProject {
	p := nodeProject{t, t.TempDir()}
	p.check(os.CopyFS(p.dir, os.DirFS("javascript")))
	p.write("package.json", `{"type":"module"}`)

	var manifest struct{ Files []string }
	p.check(json.Unmarshal([]byte(p.read("clients/javascript/package.json")), &manifest))
	for _, pattern := range append(manifest.Files, "package.json") {
		names, err := fs.Glob(os.DirFS("../../clients/javascript"), pattern)
		p.check(err)
		for _, name := range names {
			p.write("node_modules/fencekv/"+name, p.read("clients/javascript/"+name))
		}
	}

	pages := p.read("docs/develop/javascript.md") + p.read("docs/reference/follow.md")
	blocks := regexp.MustCompile("(?s)```js\n(.*?)```\n(?:```text\n(.*?)```)?").FindAllStringSubmatch(pages, -1)
	for i, block := range blocks[1:] {
		p.write(fmt.Sprintf("examples/%d.js", i+1), blocks[0][1]+block[1])
		p.write(fmt.Sprintf("examples/%d.js.out", i+1), block[2])
	}
	return p
}

// read returns a file of the repository.
func (p nodeProject) read(name string) string {
	contents, err := os.ReadFile("../../" + name)
	p.check(err)
	return string(contents)
}

func (p nodeProject) write(name, contents string) {
	name = filepath.Join(p.dir, name)
	p.check(os.MkdirAll(filepath.Dir(name), 0o700))
	p.check(os.WriteFile(name, []byte(contents), 0o600))
}

func (p nodeProject) check(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

// typeScriptOf returns the type of the JSON that a Go type is encoded as.
func typeScriptOf(t reflect.Type) string {
	switch kind := t.Kind(); {
	case kind == reflect.String || t == reflect.TypeFor[[]byte]():
		return "string"
	case kind == reflect.Bool:
		return "boolean"
	case kind == reflect.Pointer:
		return typeScriptOf(t.Elem())
	case kind == reflect.Slice:
		return typeScriptOf(t.Elem()) + "[]"
	case kind == reflect.Map:
		return "Record<string, " + typeScriptOf(t.Elem()) + ">"
	case kind != reflect.Struct:
		return "number"
	}
	var fields []string
	for i := range t.NumField() {
		field := t.Field(i)
		if field.Tag.Get("json") == "-" {
			continue
		}
		if field.Anonymous {
			fields = append(fields, typeScriptOf(field.Type))
			continue
		}
		name := strings.NewReplacer(",omitempty", "?", ",omitzero", "?").Replace(field.Tag.Get("json"))
		fields = append(fields, "{"+name+": "+typeScriptOf(field.Type)+"}")
	}
	return "(" + strings.Join(fields, " & ") + ")"
}
