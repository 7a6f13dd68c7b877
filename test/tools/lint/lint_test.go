package main

import (
	"errors"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

var tools = flag.Bool("tools", false, "run the real linters, and fail if one is missing")

// plant makes a tree with the real settings of the linters and the given files. The files that have
// "old" in their path are exempt.
func plant(t *testing.T, files map[string]string) tree {
	t.Helper()
	root, exempt := t.TempDir(), ""
	write := func(name, text string) {
		name = filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for name, text := range files {
		write(name, text)
		if strings.Contains(name, "old") {
			exempt += name + "\n"
		}
	}
	write(exemptList, exempt)
	for _, name := range []string{"test/tools/lint/checkstyle.xml", "test/tools/lint/eslint.json", "test/tools/lint/mypy.ini", "test/clients/javascript/node.d.ts"} {
		text, err := os.ReadFile("../../../" + name)
		if err != nil {
			t.Fatal(err)
		}
		write(name, string(text))
	}
	planted, err := readTree(root)
	if err != nil {
		t.Fatal(err)
	}
	return planted
}

// If this fails, a new module or script goes unchecked, or an exempt file is checked.
func TestWhatIsChecked(t *testing.T) {
	files := map[string]string{".ci/job": "#!/bin/sh\n", "tool": "#!/usr/bin/env python3\n", "LICENSE": "sh\n"}
	for name := range strings.FieldsSeq(`
		go.mod a.go m/go.mod m/old.go m/p/a.go m/p/b.go m/testdata/go.mod m/testdata/a.go m/n/go.mod m/n/a.go
		a.sh old.sh bin/a.sh a.py old.py tests/a.py clients/python/src/a.py .venv/a.py
		a.js a.ts old.js test/a.cjs node_modules/a.js A.java old/A.java test/A.java module-info.java`) {
		files[name] = ""
	}
	planted, got := plant(t, files), map[string]string{}
	for _, module := range planted.modules() {
		got["module "+module] = strings.Join(planted.packagesToCheck(module), " ")
	}
	for _, c := range scriptChecks {
		got[c.tool] = strings.Join(c.files(planted), " ")
	}
	want := map[string]string{
		"module .": "./...", "module m": "./p", "module m/n": ".",
		"shellcheck": ".ci/job a.sh",
		"flake8":     "a.py clients/python/src/a.py tests/a.py tool",
		"mypy":       "a.py tool",
		"eslint":     "a.js test/a.cjs",
		"tsc":        "a.js a.ts",
		"checkstyle": "A.java test/A.java",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

// If this fails, make suite NAME=lint passes on a machine that cannot run it.
func TestMissingToolFails(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	err := checkScripts(plant(t, nil))
	for _, c := range scriptChecks {
		if err == nil || !strings.Contains(err.Error(), "apt-get install "+c.debian) {
			t.Errorf("without %s: %v", c.tool, err)
		}
	}
}

// If this fails, a check passes whatever the code says, or it reports exempt files. Each new file
// has one mistake for each tool. The exempt files have them too, and the new files import them.
func TestEachCheckCanFail(t *testing.T) {
	if !*tools {
		t.Skip("make suite NAME=lint runs this")
	}
	const (
		python     = "import os\n\nnumber: int = 'text'\n"
		javaScript = "const unused = 1;\nexport const text = (1).toUpperCase();\n"
		shell      = "#!/bin/sh\nrm $1\n"
	)
	files := map[string]string{
		"package.json": `{"type": "module"}`,
		"m/go.mod":     "module m\n\ngo 1.27\n",
		"m/old.go":     "package m\n\nfunc unusedBefore() {}\n",
		"old.py":       python,
		"old.js":       javaScript,
		"old.sh":       shell,

		"m/good.go": "package m\n",
		"good.py":   "import old\n\nprint(old.number)\n",
		"good.js": "import { text } from './old.js';\n" +
			"export class Box { #size = text?.length ?? 0; get size() { return this.#size; } }\n" +
			"for await (const item of [1_000n]) { try { await import(`${item}`); } catch { break; } }\n",
		"good.sh": "#!/bin/sh\nrm \"$1\"\n",
	}
	findings := func() string {
		planted := plant(t, files)
		if err := errors.Join(checkModules(planted), checkScripts(planted)); err != nil {
			return err.Error()
		}
		return ""
	}
	if found := findings(); found != "" {
		t.Fatalf("findings without a mistake in a new file:\n%s", found)
	}

	files["m/bad.go"] = "package m\n\nfunc unused(n int) int {\n\tn = n\n\treturn n\n}\n"
	files["bad.py"], files["bad.js"], files["bad.sh"] = python, javaScript, shell
	files["Bad.java"] = "import java.util.List;\n\nclass Bad {}\n"
	found := findings()
	for tool, finding := range map[string]string{
		"go vet": "self-assignment of n", "staticcheck": "U1000", "flake8": "F401", "mypy": "Incompatible types",
		"eslint": "no-unused-vars", "tsc": "TS2339", "shellcheck": "SC2086", "checkstyle": "UnusedImports",
	} {
		if !strings.Contains(found, tool+" failed") || !strings.Contains(found, finding) {
			t.Errorf("%s did not report %s", tool, finding)
		}
	}
	if t.Failed() || strings.Contains(found, "old.") {
		t.Errorf("want findings in each bad file and in no other, got:\n%s", found)
	}
}

// If this fails, the result of make check depends on what another checkout left in a cache.
func TestFindingsInExemptFiles(t *testing.T) {
	planted := tree{exempt: map[string]bool{"m/old.go": true}}
	const (
		dropped = "old.go:1: a\n\tcontinued\nold.go(1,2): b\n/other/m/old.go:1: c\n../../other/m/old.go:1: d\n"
		kept    = "new.go:1: e\n\tcontinued\nm/old.go:1: f\n/other/m/new.go:1: g\nthe tool crashed\n"
	)
	if diff := cmp.Diff(kept, planted.dropExempt("m", dropped+kept)); diff != "" {
		t.Error(diff)
	}
}
