//go:build linux

package clients

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/test/kit/counterparts"
)

// If this fails, the command in docs/develop/javascript.md doesn't install the client from a git URL, or
// installs another package than a checkout does.
func TestJavaScriptInstallsFromGit(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("npm"); err != nil {
		t.Skip("needs npm: apt-get install npm")
	}
	project := t.TempDir()
	runIn(t, project, "npm", "install", "--prefix", ".", "--offline", "--no-audit", "--cache", t.TempDir(), gitSource(t, "develop/javascript.md"))
	runIn(t, project, "node", "--input-type=module", "--eval", `
		import assert from "node:assert/strict";
		import { readFileSync } from "node:fs";
		import { Client } from "fencekv";

		new Client("http://localhost");
		const read = (name) => readFileSync("node_modules/fencekv/" + name, "utf8");
		assert.match(read(JSON.parse(read("package.json")).exports.types), /class Client/);
		const root = JSON.parse(read("package.json").replaceAll("clients/javascript/", ""));
		const { homepage, repository, ...checkout } = JSON.parse(readFileSync(process.argv[1], "utf8"));
		assert.deepEqual(root, { ...checkout, "//": root["//"] });
	`, filepath.Join(repository(t), "clients/javascript/package.json"))
}

// If this fails, the command in docs/develop/python.md doesn't install the client from a git URL.
func TestPythonInstallsFromGit(t *testing.T) {
	t.Parallel()
	tools, project := counterparts.PythonWithLibraries(t), t.TempDir()
	runIn(t, project, tools, "-m", "pip", "--isolated", "install", "--no-index", "--no-build-isolation", "--no-cache-dir",
		"--target", ".", gitSource(t, "develop/python.md"))
	runIn(t, project, tools, "-S", "-c", "import fencekv; fencekv.Client('localhost:8700'); open('fencekv/py.typed')")
}

// gitSource returns what a page tells users to install. Its URL leads to a new repository with the
// working tree's clients, so that the test also sees changes that are not committed.
func gitSource(t *testing.T, page string) string {
	t.Helper()
	const url = "https://git.example/fencekv.git"
	root, copied := repository(t), t.TempDir()
	text, err := os.ReadFile(filepath.Join(root, "docs", page))
	source := regexp.MustCompile(`install '(git\+` + url + `.*)'`).FindSubmatch(text)
	if source == nil {
		t.Fatalf("%s has no command that installs from %s: %v", page, url, err)
	}
	runIn(t, root, "cp", "-R", ".gitignore", "LICENSE", "README.md", "package.json", "clients", copied)
	runIn(t, copied, "git", "init")
	runIn(t, copied, "git", "add", ".")
	runIn(t, copied, "git", "-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false", "commit", "-m", "test")
	return strings.Replace(string(source[1]), url, "file://"+copied, 1)
}

func repository(t *testing.T) string {
	t.Helper()
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	return root
}

func runIn(t *testing.T, dir, program string, args ...string) {
	t.Helper()
	cmd := exec.Command(program, args...)
	cmd.Dir = dir
	for _, v := range os.Environ() {
		if !strings.HasPrefix(v, "GIT_") { // in a hook, these lead to the real repository
			cmd.Env = append(cmd.Env, v)
		}
	}
	if output, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", program, err, output)
	}
}
