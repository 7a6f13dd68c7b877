//go:build unix

package compat

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/fencekv/fencekv/test/kit/jvm"
)

// runPrograms runs programs that use the command line and the clients of a release. Each works under
// its own prefix, and must print the same.
func runPrograms(t *testing.T, r Release, variables []string, prefix string) {
	const want = "held by first\nstale_owner\nrevision_mismatch\nkey_not_found\nsecond\na b\n"
	source := r.Source(t)
	dir, err := filepath.Abs("testdata/programs")
	check(t, err)
	commands := map[string][]string{
		"cli":        {"PATH=" + filepath.Dir(r.Binary(t)) + ":" + os.Getenv("PATH"), "sh", dir + "/worker.sh"},
		"go":         {r.goProgram(t, dir+"/worker.go")},
		"python":     {"PYTHONPATH=clients/python/src", needTool(t, "python3"), "-B", dir + "/worker.py"},
		"javascript": {"CLIENT=" + source + "/clients/javascript/fencekv.js", needTool(t, "node"), dir + "/worker.mjs"},
	}
	withOldJar, withNewJar := r.javaPrograms(t)
	commands["java"], commands["java-new-jar"] = withOldJar.Command("Worker").Args, withNewJar.Command("Worker").Args
	for name, command := range commands {
		t.Run(name, func(t *testing.T) {
			if got := run(t, source, "env", slices.Concat(variables, command, []string{prefix + "/" + name + "/"})...); got != want {
				t.Errorf("it prints\n%swant\n%s", got, want)
			}
		})
	}
}

// goProgram builds a file with the packages of the release, and returns the binary.
func (r Release) goProgram(t *testing.T, file string) string {
	text, err := os.ReadFile(file)
	check(t, err)
	return r.cached(t, fmt.Sprintf("program-%.8x", sha256.Sum256(text)), func(dir string) {
		r.runGo(t, r.Source(t), "build", "-o", dir+"/program", file)
	}) + "/program"
}

// jar returns the path of the release's Java client.
func (r Release) jar(t *testing.T) string {
	dir := r.cached(t, "jar", func(dir string) { run(t, r.Source(t), "make", "jar", "JAR="+dir+"/fencekv.jar") })
	return dir + "/fencekv.jar"
}

// javaPrograms compiles the programs against the jar of the release. It returns them with that jar, and
// the same classes with this build's client in its place.
func (r Release) javaPrograms(t *testing.T) (withOldJar, withNewJar jvm.ClassPath) {
	jar := r.jar(t)
	today := thisJavaClient(t, "postgresql", "mariadb-java-client")
	withOldJar = append(jvm.ClassPath{jar}, today[1:]...).Compile(t, "testdata/programs/java")
	return withOldJar, slices.Concat(withOldJar[:1], today)
}

// writeJavaRequest serializes a request, as a job does that repeats its write after a crash.
func writeJavaRequest(d *desk) {
	withOldJar, _ := d.release.javaPrograms(d.t)
	d.run("env", withOldJar.Command("SavedRequest", "write").Args...)
}

func useJavaRequest(d *desk) {
	_, withNewJar := Last().javaPrograms(d.t)
	d.same("the request", d.run("env", withNewJar.Command("SavedRequest", "read").Args...), "payment 7 store true\n")
}
