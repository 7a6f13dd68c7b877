//go:build linux

package sql_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/test/kit/counterparts"
	"github.com/fencekv/fencekv/test/kit/jvm"
)

const jvmSpareThreads = 4 // a JVM starts some on demand, and the client has one that keeps the time of checks

const javaGuideCheck = `import io.fencekv.ConfigOptions;
import javax.sql.DataSource;

final class Guide {
  static ConfigOptions withCheck(ConfigOptions options, DataSource pool) {
    %s
    return checked;
  }
}`

// If this fails, the health check of the Java guide uses up connections or threads, or misses an outage or its end.
func TestGuideChecksJava(t *testing.T) {
	needGuideChecks(t)
	guide := filepath.Join(t.TempDir(), "Guide.java")
	check(t, os.WriteFile(guide, fmt.Appendf(nil, javaGuideCheck, guideExample(t, "java")), 0o644))
	classes := jvm.Client(t, "postgresql", "HikariCP", "slf4j-api", "slf4j-nop").Compile(t, guide, "testdata/guide-checks-java")
	compareWithUnchecked(t, map[string]guideService{"HikariCP": {
		command:      func() *exec.Cmd { return classes.Command("Service") },
		spareThreads: jvmSpareThreads,
	}})
}

// This is the same for the guide of the starter.
func TestGuideChecksBoot(t *testing.T) {
	needGuideChecks(t)
	boot := counterparts.Chosen(t, "spring-boot")
	if boot == nil {
		t.Skip("make suite NAME=matrix runs this")
	}
	built, err := bootBuild()
	check(t, err)
	dir := t.TempDir()
	check(t, os.WriteFile(dir+"/Checks.java", []byte(bootChecksImports+guideExample(t, "boot bean")), 0o644))
	check(t, os.WriteFile(dir+"/application.yaml", []byte(guideExample(t, "boot settings")), 0o644))
	for _, jar := range boot.Jars {
		if version, found := strings.CutPrefix(filepath.Base(jar), "spring-boot-autoconfigure-"); found {
			boot.Met(t, version)
		}
	}
	classes := append(jvm.Starter(built), boot.Jars...).Compile(t, dir, "testdata/guide-checks-boot")
	compareWithUnchecked(t, map[string]guideService{"starter": {
		command: func() *exec.Cmd {
			cmd := classes.Command("boot.Service", "--spring.config.import=fencekv:app/", "--spring.flyway.enabled=false",
				"--spring.datasource.url=jdbc:postgresql://${PGHOST}:${PGPORT}/${PGDATABASE}", "--spring.datasource.username=${PGUSER}",
				"--spring.datasource.hikari.minimum-idle=1", "--server.address=127.0.0.1", "--server.port=${PORT}")
			cmd.Dir = dir
			return cmd
		},
		spareThreads: jvmSpareThreads,
	}})
}
