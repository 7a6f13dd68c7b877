package sql_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/test/kit/counterparts"
)

// bootWithoutWeb has the jars of an application without a web server or a database, which starts quickly.
var bootWithoutWeb = regexp.MustCompile(`/(fencekv|jspecify|commons-logging|micrometer-(commons|observation)|` +
	`fencekv-spring-boot-starter|spring-(boot|boot-autoconfigure|aop|beans|context|core|expression|jcl|tx)|` +
	`shedlock-core|logback-\w+|slf4j-api|jul-to-slf4j|hibernate-validator|jakarta.validation-api|classmate|` +
	`jboss-logging|tomcat-embed-el|jakarta.annotation-api|spring-cloud-context|spring-security-crypto|` +
	`jasypt[a-z-]*)-[\d.]+(Final)?\.jar$`)

// If this fails, an application's tests need a cluster, a shutdown blocks a job for hours, or values get lost.
func TestBootLife(t *testing.T) {
	s := newBootStage(t, 1)
	s.runsWith = bootWithoutWeb
	s.runCases("Life")
}

// If this fails, a refresh undoes good rollouts, or Jasypt stops the live values.
func TestBootCloud(t *testing.T) {
	s := newBootStage(t, 1)
	cloud := counterparts.Chosen(t, "spring-cloud")
	if cloud == nil {
		t.Skip("make suite NAME=matrix runs this")
	}
	for _, jar := range cloud.Jars {
		version, isContext := strings.CutPrefix(filepath.Base(jar), "spring-cloud-context-")
		if isContext {
			cloud.Met(t, version)
		}
	}
	own := regexp.MustCompile(`/(spring-cloud|spring-security|jasypt)[^/]*$`) // the rest is another version of Boot
	for _, jar := range cloud.Jars {
		if own.MatchString(jar) {
			s.classes = append(s.classes, jar)
		}
	}
	s.runsWith = bootWithoutWeb
	check(t, os.CopyFS(s.dir, os.DirFS("testdata/boot-cloud")))
	s.runCases("Cloud")
}
