//go:build linux

package clients

import (
	"crypto/md5"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/fencekv/fencekv/test/kit/counterparts"
	"github.com/fencekv/fencekv/test/kit/jvm"
)

// plainBoot matches the jars of an application that has only Boot and its usual logging.
var plainBoot = jvm.BootJars(jvm.BootLogging)

// useStarter makes a Spring Boot application the story's program. It prints the same as one of configPrograms.
func (s *lifeStory) useStarter() {
	words := buildStarterProgram(s.t).Command("starter.Program").Args
	s.program = func(t *testing.T, env []string) *exec.Cmd {
		cmd := process(t, words[0], words[1:]...)
		cmd.Env = append(withoutSettings(), env...)
		return cmd
	}
	s.cache = starterCache(s.configService)
	s.stopCode = 128 + int(syscall.SIGTERM) // Boot leaves the exit to the JVM
}

func buildStarterProgram(t *testing.T) jvm.ClassPath {
	boot := counterparts.Chosen(t, "spring-boot")
	if boot == nil {
		boot = counterparts.Need(t, "spring-boot-3.5")
	}
	dir := t.TempDir()
	if err := jvm.BuildStarter("../..", dir); err != nil {
		t.Fatal(err)
	}
	classes := jvm.Starter(dir)
	for _, jar := range boot.Jars {
		if plainBoot.MatchString(jar) {
			classes = append(classes, jar)
		}
		if name := filepath.Base(jar); strings.HasPrefix(name, "spring-boot-autoconfigure-") {
			boot.Met(t, name)
		}
	}
	return append(classes.Compile(t, "testdata/starter"), "testdata/starter")
}

// starterCache returns the file that the starter chooses in its folder. Its name is a UUID of the layers.
func starterCache(s *configService) string {
	id := md5.Sum(fmt.Appendf(nil, "%sdefaults/;%[1]sweb/;%[1]slocal/", s.root))
	id[6] = id[6]&0x0f | 0x30
	id[8] = id[8]&0x3f | 0x80
	name := fmt.Sprintf("%x-%x-%x-%x-%x.json", id[:4], id[4:6], id[6:8], id[8:10], id[10:])
	return filepath.Join(filepath.Dir(s.cache), name)
}
