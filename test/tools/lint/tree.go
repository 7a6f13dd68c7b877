package main

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

const exemptList = "test/tools/lint/exempt.txt"

// tree is the source to check. Its paths are relative to root, with slashes.
type tree struct {
	root   string
	files  []string
	exempt map[string]bool
}

func readTree(root string) (tree, error) {
	t := tree{root: root, exempt: map[string]bool{}}
	list, err := os.ReadFile(filepath.Join(root, exemptList))
	if err != nil {
		return t, fmt.Errorf("%w: run this in the root of the repository", err)
	}
	for line := range strings.Lines(string(list)) {
		if !strings.HasPrefix(line, "#") {
			t.exempt[strings.TrimSpace(line)] = true
		}
	}
	err = fs.WalkDir(os.DirFS(root), ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && !holdsSource(name):
			return fs.SkipDir
		case entry.Type().IsRegular():
			t.files = append(t.files, name)
		}
		return nil
	})
	return t, err
}

// holdsSource is false for the directories that builds and tools make.
func holdsSource(dir string) bool {
	base := path.Base(dir)
	if strings.HasPrefix(base, ".") {
		return dir == "." || dir == ".ci"
	}
	return dir != "bin" && dir != "dist" && !slices.Contains([]string{"node_modules", "__pycache__", "venv"}, base)
}

// below reports whether one of the directories in name is called like one of dirs.
func below(name string, dirs ...string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return strings.Contains("/"+name, "/"+dir+"/") })
}

// run runs a tool in dir, and returns its findings as an error. Tools follow imports, so it drops
// the findings in exempt files.
func (t tree) run(name, dir string, command ...string) error {
	var stdout, stderr bytes.Buffer
	tool := exec.Command(command[0], command[1:]...)
	tool.Dir, tool.Stdout, tool.Stderr = filepath.Join(t.root, dir), &stdout, &stderr
	// Debian's eslint has its modules there, and only Debian's own Node.js looks there by itself.
	tool.Env = append(tool.Environ(), "NODE_PATH=/usr/share/nodejs")
	err := tool.Run()
	if err == nil {
		return nil
	}
	findings := t.dropExempt(dir, stdout.String())
	if _, exited := errors.AsType[*exec.ExitError](err); exited && findings == "" && stdout.Len() > 0 {
		return nil
	}
	return fmt.Errorf("%s failed in %s:\n%s", name, dir, cmp.Or(findings+stderr.String(), err.Error()))
}

// dropExempt removes the findings in exempt files from a tool's output. A finding begins with
// "file:" or "file(", and continues on indented lines.
func (t tree) dropExempt(dir, output string) string {
	var kept strings.Builder
	dropping := false
	for line := range strings.Lines(output) {
		if line[0] != ' ' && line[0] != '\t' {
			end := strings.IndexAny(line, ":(")
			dropping = end > 0 && t.namesExempt(dir, line[:end])
		}
		if !dropping {
			kept.WriteString(line)
		}
	}
	return kept.String()
}

// namesExempt reports whether a tool that ran in dir means an exempt file. With -trimpath, checkouts
// share staticcheck's cache, so a finding may have the file's path in another checkout.
func (t tree) namesExempt(dir, name string) bool {
	if !path.IsAbs(name) && !strings.HasPrefix(name, "../") {
		return t.exempt[path.Join(dir, name)]
	}
	for more := true; more && !t.exempt[name]; {
		_, name, more = strings.Cut(name, "/")
	}
	return name != ""
}
