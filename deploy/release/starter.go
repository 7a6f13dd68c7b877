package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"time"
)

// projectVersion matches the version of a pom.xml itself. Those of its dependencies are indented further.
var projectVersion = regexp.MustCompile(`(?m)^  <version>.*</version>`)

func (r release) starterName() string { return "fencekv-spring-boot-starter-" + r.version + ".jar" }

// starter builds the Spring Boot starter from a copy that has the release's version and the full license.
func (r release) starter() ([]byte, error) {
	stage, err := os.MkdirTemp("", "fencekv-starter")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(stage)
	for _, sources := range []string{"java/src/main", "spring-boot/src/main"} {
		if err := os.CopyFS(filepath.Join(stage, sources), os.DirFS(filepath.Join("clients", sources))); err != nil {
			return nil, err
		}
	}
	files := map[string][]byte{"java/LICENSE": r.licence}
	for _, name := range []string{"pom.xml", "java/pom.xml", "spring-boot/pom.xml"} {
		pom, err := os.ReadFile(filepath.Join("clients", name))
		if err != nil {
			return nil, err
		}
		files[name] = projectVersion.ReplaceAllLiteral(pom, []byte("  <version>"+r.version+"</version>"))
	}
	if err := writeFiles(stage, files); err != nil {
		return nil, err
	}
	build := exec.Command("mvn", "--batch-mode", "--quiet", "--file", stage,
		"-Dproject.build.outputTimestamp="+r.date.Format(time.RFC3339), "package")
	if log, err := build.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("build the Spring Boot starter, which needs Maven 3.10: %w\n%s", err, log)
	}
	return os.ReadFile(filepath.Join(stage, "spring-boot", "target", r.starterName()))
}
