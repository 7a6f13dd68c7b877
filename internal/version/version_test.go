package version

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// If this fails, a package or a client names another release than the binary does.
func TestCopiesOfTheNumber(t *testing.T) {
	for _, c := range []struct{ files, before string }{
		{"package.json", `  "version": `},
		{"clients/javascript/package.json", `  "version": `},
		{"clients/javascript/*.js", `export const VERSION = `},
		{"clients/python/pyproject.toml", `version = `},
		{"clients/python/src/fencekv/*.py", `__version__ = `},
	} {
		paths, err := filepath.Glob("../../" + c.files)
		if err != nil {
			t.Fatal(err)
		}
		line := regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(c.before) + `"(.*)"`)
		copies := 0
		for _, path := range paths {
			text, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			for _, match := range line.FindAllSubmatch(text, -1) {
				copies++
				if string(match[1]) != Number {
					t.Errorf("%s has version %s, want %s", path, match[1], Number)
				}
			}
		}
		if copies != 1 {
			t.Errorf("%s: %d lines begin with %q, want one", c.files, copies, c.before)
		}
	}
}

// If this fails, users can't install one of these modules, or get it with another release's client.
func TestModulesRequireTheNumber(t *testing.T) {
	root := regexp.MustCompile(`github\.com/fencekv/fencekv v(\S+)`)
	for _, name := range []string{"koanf/go.mod", "koanf/go.work", "buckets/go.mod", "buckets/go.work"} {
		text, err := os.ReadFile("../../client/" + name)
		if err != nil {
			t.Fatal(err)
		}
		if match := root.FindSubmatch(text); match == nil || string(match[1]) != Number {
			t.Errorf("client/%s must name github.com/fencekv/fencekv v%s", name, Number)
		}
	}
}
