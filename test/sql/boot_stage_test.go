package sql_test

import (
	"database/sql"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/fencekv/fencekv/internal/version"
	"github.com/fencekv/fencekv/test/kit/counterparts"
	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/jvm"
)

const (
	bootExample = "examples/spring-boot"
	bootProject = `<project><modelVersion>4.0.0</modelVersion><groupId>test</groupId><artifactId>all</artifactId><version>0</version>
		<packaging>pom</packaging><modules><module>clients</module><module>` + bootExample + `</module></modules></project>`
	quickJVM = "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC"
)

// mavenPath is the PATH before TestMain adds the pinned JDK. That one lacks the certificates that the machine
// trusts, so Maven could download nothing through a company's mirror.
var mavenPath = os.Getenv("PATH")

// bootBuild builds a copy of the client, the starter and the example with Maven, and returns its folder.
// It installs none of them into the user's repository.
var bootBuild = sync.OnceValues(func() (string, error) {
	dir := filepath.Join(sharedDir, "maven")
	var err error
	for _, folder := range []string{"clients", bootExample} {
		err = errors.Join(err, os.CopyFS(filepath.Join(dir, folder), os.DirFS("../../"+folder)))
	}
	if err := errors.Join(err, os.WriteFile(dir+"/pom.xml", []byte(bootProject), 0o644)); err != nil {
		return "", err
	}
	build := exec.Command("sh", "-ec", "rm -rf ./*/*/target; mvn --batch-mode --quiet -Dmaven.compiler.failOnWarning package")
	build.Dir, build.Env = dir, append(os.Environ(), "PATH="+mavenPath, "MAVEN_OPTS="+quickJVM)
	if output, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("mvn: %w\n%s", err, output)
	}
	return dir, nil
})

// bootStage is a cluster with TLS and access control, and a folder in which its administrator works.
type bootStage struct {
	t       *testing.T
	boot    *counterparts.Counterpart
	built   string
	classes jvm.ClassPath // Boot and the starter
	cluster *harness.Cluster
	dir     string
	env     []string
	db      *sql.DB

	runsWith *regexp.Regexp // the jars that cases get, or nil for all
	released string         // the source of the release whose example runs, or empty for today's
}

func newBootStage(t *testing.T, nodes int) *bootStage {
	boot := counterparts.Chosen(t, "spring-boot")
	if boot == nil {
		t.Skip("make suite NAME=matrix runs this")
	}
	built, err := bootBuild()
	check(t, err)
	bin, err := binaryOnce()
	check(t, err)
	t.Setenv(harness.BinaryVariable, bin+"/fencekv")

	s := &bootStage{t: t, boot: boot, built: built, dir: t.TempDir(), env: []string{"PATH=" + bin + ":" + os.Getenv("PATH")}}
	s.classes = append(jvm.ClassPath{
		built + "/clients/java/target/fencekv-" + version.Number + ".jar",
		built + "/clients/spring-boot/target/fencekv-spring-boot-starter-" + version.Number + ".jar",
	}, boot.Jars...)
	s.shell("fencekv tls init tls --node n1=127.0.0.1 --client web --client next")
	files, ca := s.dir+"/tls/nodes/n1/", s.dir+"/tls/ca.pem"
	s.cluster = harness.StartProtected(t, nodes, harness.Steady,
		"--tls-cert", files+"cert.pem", "--tls-key", files+"key.pem", "--tls-ca", ca, "--tls-client-ca", ca)
	var urls []string
	for _, node := range s.cluster.Nodes {
		urls = append(urls, node.Endpoint())
	}
	s.env = append(s.env, "FENCEKV_ADDR="+strings.Join(urls, ","), "FENCEKV_CACERT="+ca, "FENCEKV_AUTH_TOKEN="+s.cluster.Nodes[0].Secret)
	return s
}

// addPostgres makes an empty database, and returns its URL without an account.
func (s *bootStage) addPostgres() string {
	p := newDatabase(s.t)
	s.db = openSQL(s.t, "pgx", p.url())
	s.env = append(s.env, p.variables()...)
	return "jdbc:postgresql://" + p.address + "/" + p.name
}

// addMySQL is like addPostgres. The account shop may only read.
func (s *bootStage) addMySQL() string {
	address := startMaria(s.t).Address
	s.db = openSQL(s.t, "mysql", "root@tcp("+address+")/?multiStatements=true")
	s.must("CREATE DATABASE shop; CREATE USER shop; GRANT SELECT ON shop.* TO shop")
	s.db = openSQL(s.t, "mysql", "root@tcp("+address+")/shop?multiStatements=true")
	host, port, _ := net.SplitHostPort(address)
	s.env = append(s.env, "MYSQL_HOST="+host, "MYSQL_TCP_PORT="+port, "MYSQL_USER=root")
	return "jdbc:mysql://" + address + "/shop"
}

func (s *bootStage) must(statements string) {
	s.t.Helper()
	_, err := s.db.Exec(statements)
	check(s.t, err)
}

func (s *bootStage) command(script string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(s.t.Context(), "bash", append([]string{"-ec", script, "bash"}, args...)...)
	cmd.Dir, cmd.Env = s.dir, slices.Concat(os.Environ(), s.env)
	return cmd
}

func (s *bootStage) shell(script string, args ...string) string {
	s.t.Helper()
	output, err := s.command(script, args...).CombinedOutput()
	if err != nil {
		s.t.Fatalf("%s: %v\n%s", script, err, output)
	}
	return string(output)
}

func bootFile(t *testing.T, name string) string {
	text, err := os.ReadFile(name)
	check(t, err)
	return string(text)
}

func bootGuide(t *testing.T) string { return bootFile(t, "../../docs/develop/spring-boot.md") }
