package jvm

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

const mavenProject = `<project><modelVersion>4.0.0</modelVersion><groupId>test</groupId><artifactId>all</artifactId>
	<version>0</version><packaging>pom</packaging><modules><module>%s</module></modules></project>`

// BuildStarter copies the client, the Spring Boot starter and further Maven projects from the source tree into
// dir, and builds them there. A warning is an error. Nothing is installed into the user's repository.
func BuildStarter(source, dir string, projects ...string) error {
	projects = append([]string{"clients"}, projects...)
	for _, project := range projects {
		if err := os.CopyFS(filepath.Join(dir, project), os.DirFS(filepath.Join(source, project))); err != nil {
			return err
		}
	}
	pom := fmt.Appendf(nil, mavenProject, strings.Join(projects, "</module><module>"))
	if err := os.WriteFile(filepath.Join(dir, "pom.xml"), pom, 0o644); err != nil {
		return err
	}
	build := exec.Command("sh", "-ec", "rm -rf ./*/*/target; mvn --batch-mode --quiet -Dmaven.compiler.failOnWarning package")
	build.Dir = dir
	build.Env = append(os.Environ(), "MAVEN_OPTS="+os.Getenv("MAVEN_OPTS")+" "+strings.Join(quickStart, " "))
	if output, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("mvn: %w\n%s", err, output)
	}
	return nil
}

// Starter returns the jars of the client and the starter that [BuildStarter] has left in dir.
func Starter(dir string) ClassPath {
	jars, _ := filepath.Glob(dir + "/clients/*/target/*.jar") // without them, nothing compiles
	return jars
}

// BootJars matches the paths of the starter, of the jars that Boot can't start without, and of those whose
// names match further patterns.
func BootJars(names ...string) *regexp.Regexp {
	const core = `fencekv|fencekv-spring-boot-starter|jspecify|commons-logging|micrometer-(commons|observation)|` +
		`spring-(boot|boot-autoconfigure|aop|beans|context|core|expression|jcl)`
	return regexp.MustCompile(`/(` + strings.Join(append([]string{core}, names...), "|") + `)-[\d.]+(Final)?\.jar$`)
}

// BootLogging is the pattern of Boot's usual logging, for [BootJars].
const BootLogging = `logback-\w+|slf4j-api|jul-to-slf4j`
