package sql_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/test/kit/counterparts"
	"github.com/fencekv/fencekv/test/kit/jvm"
)

// bootWithoutWeb has the jars of an application without a web server or a database, which starts quickly.
var bootWithoutWeb = jvm.BootJars(jvm.BootLogging, "spring-tx", "shedlock-core", "hibernate-validator",
	"jakarta.validation-api", "classmate", "jboss-logging", "tomcat-embed-el", "jakarta.annotation-api",
	"spring-cloud-context", "spring-security-crypto", "jasypt[a-z-]*")

// If this fails, an application's tests need a cluster, a shutdown blocks a job for hours, or values get lost.
func TestBootLife(t *testing.T) {
	s := newBootStage(t, 1)
	s.runsWith = bootWithoutWeb
	s.runCases("Life")
}

// If this fails, a refresh gets old values or undoes good rollouts, or Jasypt stops the live values.
func TestBootCloud(t *testing.T) {
	cloud := counterparts.Chosen(t, "spring-cloud")
	if cloud == nil {
		t.Skip("make suite NAME=matrix runs this")
	}
	own := regexp.MustCompile(`^(spring-cloud|spring-security|jasypt)`) // the rest is another version of Boot
	classes := []string{"Cloud"}
	var jars []string
	for _, jar := range cloud.Jars {
		name := filepath.Base(jar)
		if own.MatchString(name) {
			jars = append(jars, jar)
		}
		if strings.HasPrefix(name, "spring-cloud-context-") {
			cloud.Met(t, name)
		}
		if strings.HasPrefix(name, "jasypt-spring-boot-starter-") {
			classes = append(classes, "Jasypt")
		}
	}
	for _, class := range classes {
		t.Run(class, func(t *testing.T) {
			s := newBootStage(t, 1)
			s.classes = append(s.classes, jars...)
			s.runsWith = bootWithoutWeb
			check(t, os.CopyFS(s.dir, os.DirFS("testdata/boot-"+strings.ToLower(class))))
			s.runCases(class)
		})
	}
}
