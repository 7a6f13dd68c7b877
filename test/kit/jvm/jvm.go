// Package jvm compiles and starts the Java programs of tests, with the JDK of the PATH and Debian's
// libraries.
package jvm

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/fencekv/fencekv/test/kit/counterparts"
)

const (
	clientSources = "clients/java/src/main/java"
	release       = "25"
)

// quickStart has the flags for a JVM that runs for seconds on a busy machine.
var quickStart = []string{"-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData"}

// compiling keeps parallel tests from compiling the same sources at once.
var compiling sync.Mutex

var hasJDK = sync.OnceValue(func() bool { return exec.Command("javac", "--release", release, "--version").Run() == nil })

// ClassPath lists folders of classes and jars.
type ClassPath []string

// Client compiles the Java client. It returns its classes and the jars of /usr/share/java with the
// given names, such as "HikariCP". It skips the test if the JDK or a jar is missing.
// "postgresql" is the pinned driver, because Debian's can't abort a connection on Java 25.
func Client(t testing.TB, jars ...string) ClassPath {
	t.Helper()
	if !hasJDK() {
		t.Skip("needs JDK " + release)
	}
	var libraries ClassPath
	for _, name := range jars {
		if name == "postgresql" {
			libraries = append(libraries, counterparts.Need(t, "pgjdbc-42.7").Jars...)
			continue
		}
		jar, err := filepath.EvalSymlinks("/usr/share/java/" + name + ".jar")
		if err != nil {
			t.Skipf("needs Debian's %s.jar", name)
		}
		libraries = append(libraries, jar)
	}
	return append(ClassPath{}.Compile(t, filepath.Join(root(t), clientSources)), libraries...)
}

// Compile compiles Java files, or folders of them, and returns p with their classes. Warnings fail
// the test. The classes stay in the user's cache directory, so the same sources are compiled only once.
func (p ClassPath) Compile(t testing.TB, sources ...string) ClassPath {
	t.Helper()
	compiling.Lock()
	defer compiling.Unlock()
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	classes, err := p.compile(filepath.Join(cache, "fencekv", "jvm"), sources)
	if err != nil {
		t.Fatal(err)
	}
	return append(ClassPath{classes}, p...)
}

// Command returns a command that runs java. The arguments are further flags of the JVM, the main
// class and its arguments.
func (p ClassPath) Command(args ...string) *exec.Cmd {
	return exec.Command("java", slices.Concat(quickStart, []string{"-ea", "-cp", p.String()}, args)...)
}

func (p ClassPath) String() string { return strings.Join(p, string(filepath.ListSeparator)) }

func (p ClassPath) compile(cache string, sources []string) (string, error) {
	// The manifests of Debian's jars name optional jars, which -Xlint:path would miss.
	args := []string{"--release", release, "-proc:none", "-Xlint:all,-path", "-Werror", "-cp", p.String()}
	for _, flag := range quickStart {
		args = append(args, "-J"+flag)
	}
	digest := sha256.New()
	fmt.Fprintln(digest, args)
	for _, source := range sources {
		err := filepath.WalkDir(source, func(name string, _ fs.DirEntry, err error) error {
			if err != nil || filepath.Ext(name) != ".java" {
				return err
			}
			text, err := os.ReadFile(name)
			fmt.Fprintf(digest, "%q %q", filepath.Base(name), text)
			args = append(args, name)
			return err
		})
		if err != nil {
			return "", err
		}
	}
	classes := filepath.Join(cache, fmt.Sprintf("%.12x", digest.Sum(nil)))
	if exists(classes) {
		return classes, nil
	}
	unfinished := fmt.Sprintf("%s.%d", classes, os.Getpid())
	defer os.RemoveAll(unfinished)
	if output, err := exec.Command("javac", append(args, "-d", unfinished)...).CombinedOutput(); err != nil {
		return "", fmt.Errorf("javac: %w\n%s", err, output)
	}
	if err := os.Rename(unfinished, classes); !exists(classes) { // another package may have been quicker
		return "", err
	}
	return classes, nil
}

// root returns the root of the repository.
func root(t testing.TB) string {
	dir, err := os.Getwd()
	for ; !exists(filepath.Join(dir, clientSources)); dir = filepath.Dir(dir) {
		if err != nil || dir == filepath.Dir(dir) {
			t.Fatalf("no folder above the test has %s", clientSources)
		}
	}
	return dir
}

func exists(name string) bool {
	_, err := os.Stat(name)
	return err == nil
}
