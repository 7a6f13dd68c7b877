//go:build linux

package clients

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/test/kit/counterparts"
	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/page"
)

// If TestFixtures fails, a fixture that people copy from docs/develop/tests.md doesn't work, or the
// page's test passes for a job that isn't fenced. TestGuidesInGo in test/system runs the one for Go.
func TestFixtures(t *testing.T) {
	text, err := os.ReadFile("../../docs/develop/tests.md")
	if err != nil {
		t.Fatal(err)
	}
	for name, try := range map[string]func(*testing.T, string){"pytest": tryPytest, "JUnit": tryJUnit, "Node.js": tryNodeTest} {
		t.Run(name, func(t *testing.T) { try(t, string(text)) })
	}
}

func tryPytest(t *testing.T, text string) {
	python := counterparts.PythonWithLibraries(t)
	source, err := filepath.Abs("../../clients/python/src")
	if err != nil {
		t.Fatal(err)
	}
	p := nodeProject{t, t.TempDir()}
	for _, block := range page.Blocks(text) {
		if block.SaveAs != "" {
			p.write(block.SaveAs, block.Text)
		}
	}
	unfenced := strings.Replace(page.Code(text, "python")[1], "lease.put(", "kv.put(", 1)
	p.write("test_unfenced.py", unfenced+"\npytestmark = pytest.mark.xfail(strict=True, raises=fencekv.TokenError)\n")
	p.write("test_loaded.py", "def test_loaded(kv):\n    assert kv.get('cfg/web/size').text == '4'\n")
	p.write("web.yaml", "size: 4\n")
	p.write("web.target.yaml", "fencekvTarget: 1\nprefix: cfg/web/\nsource: web.yaml\n")
	line := strings.Replace(page.Code(text, "sh")[0], "pytest", python+" -B -m pytest", 1)
	pytest := exec.Command("sh", "-c", line)
	pytest.Dir = p.dir
	pytest.Env = append(os.Environ(), "PYTHONPATH="+source, "PYTEST_DISABLE_PLUGIN_AUTOLOAD=1")
	driveFixture(t, pytest, "2 passed, 1 xfailed")

	// An IDE runs one file from any folder, with the user's own variables.
	ide := exec.Command(python, "-B", "-m", "pytest", filepath.Join(p.dir, "test_report.py"))
	ide.Dir = t.TempDir()
	ide.Env = slices.Concat(pytest.Env, []string{"FENCEKV_LOGIN_TOKEN_FILE=expired", "FENCEKV_CACERT=elsewhere.pem"})
	driveFixture(t, ide, "1 passed")
}

func tryJUnit(t *testing.T, text string) {
	p := nodeProject{t, t.TempDir()}
	p.write("StoreTest.java", `
		import io.fencekv.*;
		import java.io.IOException;
		import org.junit.jupiter.api.*;
		`+page.Code(text, "java")[0]+`
		class ReportTest extends StoreTest {
		  @Test
		  void writes() {
		    try (Lease lease = kv.lock("report")) {
		      lease.put("report", "new");
		    }
		    Assertions.assertEquals("new", kv.get("report").orElseThrow().text());
		  }
		}`)
	classes := javaClasses(t).Compile(t, p.dir)
	driveFixture(t, classes.Command("org.junit.platform.console.ConsoleLauncher", "--select-class=ReportTest"), " 1 tests successful")
}

func tryNodeTest(t *testing.T, text string) {
	if _, err := exec.LookPath("node"); err != nil {
		t.Skip("needs Node.js: apt-get install nodejs")
	}
	p := newNodeProject(t)
	p.write("fixture.js", page.Code(text, "js")[0]+`
		import assert from "node:assert";
		import { test } from "node:test";

		test("a revoked lock can't write", async (t) => {
		  const kv = await startStore(t);
		  const lock = await kv.lock("report");
		  await kv.revoke("report");
		  await assert.rejects(lock.put("report", "late"), { name: "LockLostError" });
		  console.log("refused");
		});`)
	driveFixture(t, exec.Command("node", filepath.Join(p.dir, "fixture.js")), "refused")
}

// driveFixture runs a user's tests with fencekv in their PATH. They must succeed, and print want.
func driveFixture(t *testing.T, tests *exec.Cmd, want string) {
	t.Helper()
	bin := t.TempDir()
	binary, err := filepath.Abs(os.Getenv(harness.BinaryVariable))
	if err := errors.Join(err, os.Symlink(binary, filepath.Join(bin, "fencekv"))); err != nil {
		t.Fatal(err)
	}
	tests.Env = append(tests.Environ(), "PATH="+bin+":"+os.Getenv("PATH"))
	if output := drive(t, tests); !strings.Contains(output, want) {
		t.Errorf("the output lacks %q:\n%s", want, output)
	}
}
