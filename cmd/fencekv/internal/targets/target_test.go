package targets

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/plans"
)

const (
	start      = "fencekvTarget: 1\nprefix: app/\n"
	threeLines = start + "source: web.yaml\n"
)

// inRepository changes to a directory with files, and with links that lead into it and out of it.
func inRepository(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, name := range []string{"secret.yaml", "repo/web.yaml", "repo/.git/config", "repo/good/a.yaml", "repo/bad/deep/a.yaml"} {
		if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte("a: 1"), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	t.Chdir("repo")
	for link, to := range map[string]string{
		"out.yaml": "../secret.yaml", "up": "..", "git": ".git/config", "bad/deep/.env": "../../../secret.yaml",
		"good/b.yaml": "../web.yaml", "good/.#a.yaml": "kim@laptop",
	} {
		if err := os.Symlink(to, link); err != nil {
			t.Fatal(err)
		}
	}
}

func loadText(t *testing.T, text string) (*Target, error) {
	if err := os.WriteFile("t", []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return Load("t")
}

// If this fails, a typo weakens a rollout, or a pull request reads files of CI.
func TestMistakes(t *testing.T) {
	inRepository(t)
	for text, want := range map[string]string{
		threeLines + "stage: [1]":                "t:4: a target has no key \"stage\"\nDid you mean stages?",
		threeLines + "repeatTrial: false":        "Did you mean repeat-trial?",
		threeLines + "check: rm x":               "t:4: a target has no key check",
		threeLines + "from-prefix: secrets/":     "t:4: a target has no key",
		threeLines + "bake: 60":                  "t:4: bake must be a time with its unit",
		threeLines + "bake: -1m":                 "t:4: bake and min-consumers must not be negative",
		threeLines + "stages:":                   "t:4: stages must be a list",
		threeLines + `stages: ""`:                "t:4: stages must be a list",
		threeLines + `stages: [""]`:              "t:4: stages must be a list",
		threeLines + "stages: [50%, 10%]":        "t:4: stages: 10% is not more",
		threeLines + "rollout: nope":             "t:4: rollout must be true or false",
		threeLines + "exclude: {a: b}":           "t:4: exclude must be a list",
		threeLines + "files: section":            "Did you mean sections?",
		threeLines + "files: merged":             "t:4: files is only for",
		threeLines + "expand: true":              "t:4: expand is only for",
		threeLines + "format: toml\ndocument: 1": "t:5: document is only for",
		start + "source: t":                      "t:3: the name of this file",
		threeLines + "prefix: b/":                "t:4: ",
		threeLines + `override: ["-"]`:           "prune: true or prune: false",
		threeLines + "override: [out.yaml]":      "t:4: out.yaml does not lead",
		start:                                    "source is missing",
		start + "source: -":                      "t:3: YAML takes this dash",
		start + "source: good":                   "t:3: source is a directory",
		start + "source: none.yaml":              "t:3: there is no file",
		start + "source: ../secret.yaml":         "t:3: ../secret.yaml does not lead",
		start + "source: /secret.yaml":           "does not lead",
		start + "source: up/secret.yaml":         "does not lead",
		start + "source: bad\nfiles: merged":     "bad/deep/.env does not lead",
		start + "source: git":                    "leads into .git",
		"fencekvTarget: 3":                       "t:1: fencekvTarget must be 1 or 2",

		"fencekvTarget: 2\nprefix: app/\nsource: web.yaml\noverride: [good]": "t:4: override has a directory",

		"fencekv-target: 1":                 "Did you mean fencekvTarget?",
		"fencekvTarget: 1\nprefix: app":     "t:2: prefix \"app\" must end in a slash",
		"fencekvTarget: 1\nprefix: ${ENV}/": "t:2: a target has no variables",
	} {
		if _, err := loadText(t, text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

// If this fails, the same target means something else after an editor has saved it.
func TestSpellings(t *testing.T) {
	inRepository(t)
	const plain = start + "source: good\nfiles: merged\nstages: [1, 50%]\n"
	want := plans.Strategy{"rollout": "true", "stages": "1,50%", "bake": "1m0s", "repeat-trial": "true", "rollout-timeout": "10m0s"}
	for _, text := range []string{
		plain, "# ours\n---\n" + plain, "\ufeff" + strings.ReplaceAll(plain, "\n", "\r\n"),
		"\xff\xfe" + strings.Join(strings.Split(plain, ""), "\x00") + "\x00",
		strings.Replace(plain, "[1, 50%]", "1,50%", 1),
		`{"prefix": "app/", "fencekvTarget": 1, "source": "./good/", "files": "merged", "stages": [1, "50%"]}`,
	} {
		got, err := loadText(t, text)
		if got == nil {
			t.Fatalf("%q is no target: %v", text, err)
		}
		if diff := cmp.Diff([]any{"app/", "good", true, want}, []any{got.Prefix, got.Source, got.Prune, got.Strategy}); diff != "" {
			t.Errorf("%q: %s", text, diff)
		}
	}
}
