//go:build unix

package compat

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/internal/version"
	"github.com/fencekv/fencekv/test/kit/counterparts"
	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/jvm"
)

// TestExamples builds the examples of the last release with today's packages, and runs them. They are in
// a module of their own then, like the programs that users have made from them.
func TestExamples(t *testing.T) {
	source := upgradedRelease(t)
	for _, example := range findExamples(t, source) {
		t.Run(example, func(t *testing.T) {
			dir := copyExample(t, source, example)
			switch example {
			case "examples/publish":
				runPublishScripts(t, filepath.Join(source, example))
			case "examples/company":
				runCompanyServices(t, dir)
			case "examples/spring-boot":
				compileBootExample(t, dir)
			case "examples/postgres":
				runPostgresExample(t, dir)
			default:
				command := []string{"go", "test", "-count=1", "-vet=off", "-v", "."}
				if example == "client/example_test.go" { // it expects an empty store
					command = append([]string{"env", "FENCEKV_ADDR=" + harness.Start(t, 1).Nodes[0].Endpoint()}, command...)
				}
				if output := run(t, dir, command[0], command[1:]...); !strings.Contains(output, "--- PASS") && canRun(t, source, example) {
					t.Errorf("no test runs it:\n%s", output)
				}
			}
		})
	}
}

// canRun reports whether go test can run an example. It only compiles those of go doc that have no output.
func canRun(t *testing.T, source, example string) bool {
	if !strings.HasSuffix(example, ".go") {
		return true
	}
	text, err := os.ReadFile(filepath.Join(source, example))
	check(t, err)
	return strings.Contains(string(text), "// Output:")
}

// findExamples returns the directories with examples, and the files with those of go doc.
func findExamples(t *testing.T, source string) (all []string) {
	for _, pattern := range []string{"examples/*", "client/*/example", "client/example_test.go", "client/*/example*_test.go"} {
		found, err := fs.Glob(os.DirFS(source), pattern)
		check(t, err)
		all = append(all, found...)
	}
	return slices.DeleteFunc(all, func(example string) bool { // the tests of the manual run recipes
		files, _ := os.ReadDir(filepath.Join(source, example)) // a file has none
		return len(files) > 0 && !slices.ContainsFunc(files, func(f fs.DirEntry) bool { return filepath.Ext(f.Name()) != ".md" })
	})
}

// copyExample returns a module with an example. Its workspace has this build's modules.
func copyExample(t *testing.T, source, example string) string {
	dir, from := t.TempDir(), filepath.Join(source, example)
	if strings.HasSuffix(example, ".go") {
		run(t, dir, "cp", from, ".")
	} else {
		run(t, dir, "cp", "-R", from+"/.", ".")
	}
	if !exists(filepath.Join(dir, "go.mod")) {
		run(t, dir, "go", "mod", "init", "example.org/user")
	}
	modules := []string{".", Root(t)}
	if owner := filepath.Dir(example); owner != "." && exists(filepath.Join(source, owner, "go.mod")) {
		modules = append(modules, filepath.Join(Root(t), owner))
	}
	check(t, os.RemoveAll(filepath.Join(dir, "go.work")))
	run(t, dir, "go", append([]string{"work", "init"}, modules...)...)
	// The other modules require the coming release, which nobody can download yet.
	run(t, dir, "go", "work", "edit", "-replace", module+"@v"+version.Number+"="+Root(t))
	return dir
}

func runPublishScripts(t *testing.T, scripts string) {
	n, bin, reports := harness.Start(t, 1).Nodes[0], t.TempDir(), t.TempDir()
	check(t, os.Symlink(thisBuild(), filepath.Join(bin, "fencekv")))
	fencekv := func(args ...string) string {
		return run(t, scripts, "env", append([]string{"FENCEKV_ADDR=" + n.Endpoint(), "PATH=" + bin + ":" + os.Getenv("PATH"), "fencekv"}, args...)...)
	}
	var files []string
	for range 2 {
		fencekv("lock", "reports/daily", "--", "./publish.sh", "publish.sh", reports)
		files = append(files, string(n.Get(t, "reports/daily").Body))
		check(t, os.Chtimes(files[len(files)-1], time.Time{}, time.Now().AddDate(0, -2, 0)))
	}
	fencekv("lock", "reports/daily", "--", "./cleanup.sh", reports)
	if exists(files[0]) || !exists(files[1]) {
		t.Errorf("want only the second of %q to be left", files)
	}
}

// runCompanyServices gives the services in Python and JavaScript their configuration, and then a change.
func runCompanyServices(t *testing.T, dir string) {
	d := newDesk(t, thisBuild())
	d.dir = dir
	d.start()
	d.env = append(d.env, "PYTHONPATH="+filepath.Join(Root(t), "clients/python/src"), "PYTHONDONTWRITEBYTECODE=1")
	check(t, os.Mkdir(d.path("node_modules"), 0o700))
	check(t, os.Symlink(filepath.Join(Root(t), "clients/javascript"), d.path("node_modules/fencekv")))
	d.write("database", "hunter2\n")
	d.write("store.yaml", `defaults: {timeout: 5}
web: {db: {host: database, pool: 2}}
api: {payments: {url: "https://pay.test"}}`)
	d.write("secrets.yaml", "web: {db: {password: hunter2}}\napi: {payments: {key: hunter3}}")
	d.fencekv("apply", "store.yaml", "cfg/prod/")
	d.fencekv("apply", "secrets.yaml", "secrets/prod/")
	for file, runtime := range map[string]string{"web.py": "python3", "api.mjs": "node"} {
		d.fencekv("put", "cfg/prod/defaults/timeout", "5")
		service := d.backgroundProgram(file, needTool(t, runtime), "services/"+file, "prod", file)
		defer service.Kill()
		awaitOutput := func(text string) {
			harness.Await(t, file+" to print "+text, func() bool {
				if !service.Runs() {
					t.Fatalf("%s has ended:\n%s", file, service.LogEnd())
				}
				return strings.Contains(service.LogEnd(), text)
			})
		}
		awaitOutput("timeout=5")
		d.fencekv("put", "cfg/prod/defaults/timeout", "7")
		awaitOutput("timeout=7")
	}
}

// compileBootExample leaves the run to TestBootReleasedExample in test/sql, which takes minutes.
func compileBootExample(t *testing.T, dir string) {
	jvm.ClassPath(counterparts.Need(t, "spring-boot-3.5").Jars).Compile(t, dir+"/src/main/java")
}

func runPostgresExample(t *testing.T, dir string) {
	run(t, dir, "go", "build", "-o", "report", ".")
	_, url := newPostgres(t)
	psql := needTool(t, "psql")
	n := harness.Start(t, 1).Nodes[0]
	run(t, dir, "env", "FENCEKV_ADDR="+n.Endpoint(), "DATABASE_URL="+url, "sh", "-c", "printf done | ./report")
	if got := run(t, dir, psql, url, "-tAc", "SELECT body FROM reports"); got != "done\n" {
		t.Errorf("the report is %q", got)
	}
}
