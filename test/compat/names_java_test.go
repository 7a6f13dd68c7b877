//go:build unix

package compat

import (
	"path/filepath"
	"testing"

	"github.com/fencekv/fencekv/test/kit/jvm"
)

// listJava lists the types and signatures of the compiled client.
func listJava(t *testing.T, b build) names {
	sources := filepath.Join(b.source, "clients/java/src/main/java")
	client := jvm.ClassPath{}.Compile(t, sources)
	program := jvm.ClassPath{}.Compile(t, "testdata/programs/Names.java")
	return lines(run(t, ".", "env", append(program, client...).Command("Names", client[0]).Args...))
}

// thisJavaClient returns the classes of this build's jar, followed by some of Debian's libraries.
func thisJavaClient(t *testing.T, libraries ...string) jvm.ClassPath {
	needTool(t, "javac")
	return jvm.Client(t, libraries...)
}
