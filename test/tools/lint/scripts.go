package main

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/test/kit/counterparts"
)

// scriptCheck is a tool that takes the names of files as its last arguments.
type scriptCheck struct {
	tool       string
	debian     string // the package that has the tool. Without one, it is among the pinned tools for Python
	args       string
	extensions []string
	skips      func(name string) bool // may be nil
}

var scriptChecks = []scriptCheck{
	{tool: "shellcheck", debian: "shellcheck", args: "--format=gcc --external-sources", extensions: []string{".sh"}},
	{
		// E203 contradicts the formatter Black.
		tool: "flake8", args: "--isolated --max-line-length=100 --extend-ignore=E203",
		extensions: []string{".py"},
	},
	{
		tool: "eslint", debian: "eslint", args: "--no-eslintrc --config=test/tools/lint/eslint.json --format=unix",
		extensions: []string{".js", ".cjs", ".mjs"},
	},
	{
		tool: "mypy", args: "--config-file=test/tools/lint/mypy.ini", extensions: []string{".py"},
		// TestPython checks the types of the whole client.
		skips: func(name string) bool { return isTest(name) || strings.HasPrefix(name, "clients/python/src/") },
	},
	{
		tool: "tsc", debian: "node-typescript",
		args: "--noEmit --pretty false --allowJs --checkJs --strict --noImplicitAny false --skipLibCheck " +
			"--target es2022 --module nodenext test/clients/javascript/node.d.ts",
		extensions: []string{".js", ".cjs", ".mjs", ".ts"}, skips: isTest,
	},
	{
		tool: "checkstyle", debian: "checkstyle", args: "-c test/tools/lint/checkstyle.xml", extensions: []string{".java"},
		skips: func(name string) bool { return path.Base(name) == "module-info.java" },
	},
}

func isTest(name string) bool {
	return below(name, "test", "tests", "testdata") || strings.HasPrefix(path.Base(name), "test_")
}

func checkScripts(t tree) error {
	return checkEach(scriptChecks, func(c scriptCheck) error { return c.run(t) })
}

func (c scriptCheck) run(t tree) error {
	program, err := c.find()
	if err != nil {
		return err
	}
	files := c.files(t)
	fmt.Printf("%s on %d files\n", c.tool, len(files))
	if len(files) == 0 {
		return nil
	}
	return t.run(c.tool, ".", slices.Concat([]string{program}, strings.Fields(c.args), files)...)
}

func (c scriptCheck) find() (string, error) {
	if c.debian == "" {
		return counterparts.PythonTool(c.tool)
	}
	if _, err := exec.LookPath(c.tool); err != nil {
		return "", fmt.Errorf("%s was not found. Install it: apt-get install %s", c.tool, c.debian)
	}
	return c.tool, nil
}

func (c scriptCheck) files(t tree) (files []string) {
	for _, name := range t.files {
		if !t.exempt[name] && slices.Contains(c.extensions, t.extension(name)) && (c.skips == nil || !c.skips(name)) {
			files = append(files, name)
		}
	}
	return files
}

var interpreters = map[string]*regexp.Regexp{
	".sh": regexp.MustCompile(`^#!.*\b(ba|da)?sh\b`),
	".py": regexp.MustCompile(`^#!.*\bpython`),
	".js": regexp.MustCompile(`^#!.*\bnode\b`),
}

// extension returns the extension of a file. For a script without one, the first line decides.
func (t tree) extension(name string) string {
	if extension := path.Ext(name); extension != "" {
		return extension
	}
	file, err := os.Open(filepath.Join(t.root, name))
	if err != nil {
		return ""
	}
	defer file.Close()
	first, _, _ := bufio.NewReader(file).ReadLine()
	for extension, interpreter := range interpreters {
		if interpreter.Match(first) {
			return extension
		}
	}
	return ""
}
