package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const sample = `package sample

import ("fmt"; "testing")

func TestPasses(t *testing.T) { t.Log("log of a pass") }
func TestSkips(t *testing.T) {
	t.Run("one case", func(t *testing.T) { t.Log("before"); defer t.Log("a long\nscript"); t.Skip("needs  a tool") })
}
func TestPrints(t *testing.T) { fmt.Println("WARNING: DATA RACE") }
func TestFails(t *testing.T)  { t.Error("wrong result") }
func TestPanics(t *testing.T) { t.Log("last words"); go panic("crash"); select {} }
`

// inSample changes to a new module whose package sample has this test file.
func inSample(t *testing.T, source string) {
	t.Chdir(t.TempDir())
	t.Setenv("GOWORK", "off")
	if err := os.Mkdir("sample", 0o755); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{"go.mod": "module " + filepath.Dir(module) + "\ngo 1.27\n", "sample/a_test.go": source} {
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

func goTest(list string, args ...string) (string, error) {
	var out strings.Builder
	err := run(append([]string{"test", "./sample", "-vet=off"}, args...), list, &out)
	return out.String(), err
}

// If this fails, CI passes although a test didn't run, or the line that it suggests doesn't help.
func TestUnlistedSkipFails(t *testing.T) {
	inSample(t, sample)
	const line = "sample TestSkips/one_case needs a tool"
	for _, flag := range []string{"-count=1", "-v"} {
		if _, err := goTest("", flag, "-run", "Passes|Skips"); !strings.HasSuffix(fmt.Sprint(err), ":\n"+line) {
			t.Errorf("%s: got %v, want the advice to add %q", flag, err, line)
		}
	}
	out, err := goTest("# reason\n"+line+"\nsample TestGone never skips", "-run", "Passes|Skips")
	if err != nil || !regexp.MustCompile(`^ok  \t\S+/sample\t\S+\n$`).MatchString(out) {
		t.Errorf("with the line: got %q and the error %v, want only the line ok", out, err)
	}
}

// If this fails, CI passes although a test failed, or its log doesn't say why it failed.
func TestFailuresAreShown(t *testing.T) {
	inSample(t, sample)
	for _, flag := range []string{"-count=1", "-v"} {
		out, err := goTest("# reason\nsample * needs", flag)
		if err == nil {
			t.Errorf("%s: no error", flag)
		}
		for _, want := range []string{"DATA RACE", "--- FAIL: TestFails", "wrong result", "last words", "panic: crash", "FAIL\t" + module} {
			if strings.Count(out, want) != 1 {
				t.Errorf("%s: want %q once in\n%s", flag, want, out)
			}
		}
		if flag != "-v" && !regexp.MustCompile(`--- FAIL: TestFails .*\n.*wrong result`).MatchString(out) {
			t.Errorf("the reason doesn't follow the line FAIL:\n%s", out)
		}
		if strings.Contains(out, "log of a pass") != (flag == "-v") {
			t.Errorf("%s: only -v shows the logs of other tests:\n%s", flag, out)
		}
	}

	inSample(t, "package sample\nvar _ = missing")
	if out, err := goTest(""); err == nil || !strings.Contains(out, "undefined: missing") {
		t.Errorf("a build that fails: got %q and the error %v", out, err)
	}
}

// If this fails, a line of the list excuses other skips than it names, or needs no reason.
func TestList(t *testing.T) {
	if _, err := parseList(allowedSkips); err != nil {
		t.Error(err)
	}
	for _, bad := range []string{"a TestA why", "# reason\n\na TestA why", "# reason\na TestA"} {
		if _, err := parseList(bad); err == nil {
			t.Errorf("%q is accepted", bad)
		}
	}

	l, err := parseList("# reason\na TestA needs root\nb * too slow")
	if err != nil {
		t.Fatal(err)
	}
	want := map[skip]bool{
		{"a", "TestA", "needs root"}:          true,
		{"a", "TestA/x", "it needs root too"}: true,
		{"a", "TestAB", "needs root"}:         false,
		{"a", "TestA", "needs curl"}:          false,
		{"a/c", "TestA", "needs root"}:        false,
		{"b", "TestB/x", "too slow"}:          true,
		{"b", "TestB", ""}:                    false,
	}
	got := map[skip]bool{}
	for s := range want {
		got[s] = l.has(s)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

// If this fails, the summary of CI doesn't name the slowest tests.
func TestTimes(t *testing.T) {
	const events = `{"Action":"pass","Package":"` + module + `a","Test":"TestQuick","Elapsed":0.1}
{"Action":"fail","Package":"` + module + `a","Test":"TestSlow/case","Elapsed":12.2}
{"Action":"fail","Package":"` + module + `a","Elapsed":13}
`
	var out, times strings.Builder
	if _, err := printEvents(&out, &times, strings.NewReader(events), false); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff("12 a TestSlow/case\n", times.String()); diff != "" {
		t.Error(diff)
	}
}
