package console

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// If this fails, none of the files in the circle can be understood without all the others.
func TestImportsFormNoCircle(t *testing.T) {
	static, importLine := os.DirFS("static"), regexp.MustCompile(`(?m) from "(\.[^"]+)";$`)
	checked := map[string]bool{"fencekv.js": true} // the node joins it from the client's files
	var visit func(trail []string, name string)
	visit = func(trail []string, name string) {
		if start := slices.Index(trail, name); start >= 0 {
			t.Fatalf("%s imports %s", strings.Join(trail[start:], " imports "), name)
		}
		if checked[name] {
			return
		}
		text, err := fs.ReadFile(static, name)
		if err != nil {
			t.Fatal(err)
		}
		for _, found := range importLine.FindAllStringSubmatch(string(text), -1) {
			visit(append(trail, name), path.Join(path.Dir(name), found[1]))
		}
		checked[name] = true
	}
	visit(nil, "main.js")
	if !checked["pages/keys/advice.js"] {
		t.Error("the test has not followed the imports")
	}
}
