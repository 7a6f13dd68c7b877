//go:build linux

package system

import (
	"fmt"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/page"
)

// guide is a page whose examples assume files, keys or programs. Its script in testdata/guides
// provides them, runs the page's commands, and checks what the prose promises.
type guide struct {
	tools []string
	edits []string // pairs of old and new text, mostly for paths and hosts that a test doesn't own
	hasGo bool     // TestGuidesInGo runs the Go blocks
	until string   // heading from which the page assumes installed nodes, so tests on harness.Production run the rest
}

var guides = map[string]guide{
	"operate/backup":     {tools: []string{"age"}, edits: []string{"restore store.fksnap.age", "restore store.fksnap.age --yes"}},
	"develop/client":     {hasGo: true, edits: []string{"/path/to/checkout", `"$checkout"`}},
	"reference/rollouts": {tools: []string{"curl"}},
	"develop/effects":    {hasGo: true},
	"reference/http":     {tools: []string{"curl", "jq"}},
	"develop/lock":       {},
	"develop/publish":    {hasGo: true, edits: []string{"-p /tmp/", "-p ", "file:///tmp/", "file://$PWD/"}},
	"operate/recover":    {edits: []string{"NAME --data DIR", "n1 --data n1"}},
	"configure/exec-render": {
		tools: []string{"curl", "nginx", "pgrep"},
		edits: []string{
			"/var/cache/", "", "/etc/nginx/", "", "/run/", "", "--exec-timeout 10s", "--exec-timeout 5s",
			"localhost:8080/healthz", "localhost:8730/healthz", "localhost:8080/healthz", "localhost:8730/healthz",
		},
	},
	"configure/templates": {},
	"setup/tls":           {tools: []string{"openssl"}, edits: []string{"IP:10.0.0.1", "IP:127.0.0.1"}, until: "Renew"},
	"operate/runbook":     {tools: []string{"curl"}, edits: []string{"DIR/", "n1/"}, until: "Set up monitoring"},
}

var (
	// shellCommand matches a line and its continuations, which are indented or close a brace.
	shellCommand = regexp.MustCompile(`.+(\n[ }].*)*`)
	inlineCode   = regexp.MustCompile("(?s)```.*?```|`([^`]+)`")
)

// If TestGuides fails, a command that people copy from a guide doesn't do what the guide says.
func TestGuides(t *testing.T) {
	t.Parallel()
	for name, g := range guides {
		t.Run(path.Base(name), func(t *testing.T) {
			t.Parallel()
			needTools(t, g.tools...)
			text := strings.ReplaceAll(editedPage(t, name, g.edits...), "localhost:87", "127.0.0.1:87")
			text, _, _ = strings.Cut(text, "\n## "+g.until+"\n")
			script := bashArray("commands", g.commands(t, text)...) + bashArray("spans", codeSpans(text)...) +
				bashArray("page", text) + bashArray("steady", harness.Steady) +
				guideFile(t, "steps.sh") + guideFile(t, path.Base(name)+".sh") + "finish\n"
			runPage(t, t.TempDir(), withFreePorts(t, script))
		})
	}
}

// If TestFilesPage fails, a file becomes other keys or types than the manual shows.
func TestFilesPage(t *testing.T) {
	t.Parallel()
	followText(t, readPage(t, "configure/files")+guideFile(t, "overrides.md"), "")
}

// commands returns the commands in the sh blocks of a page.
func (g guide) commands(t *testing.T, text string) (commands []string) {
	for _, block := range page.Blocks(text) {
		if block.Language == "sh" {
			commands = append(commands, shellCommand.FindAllString(block.Text, -1)...)
		} else if block.Language != "go" || !g.hasGo {
			t.Errorf("no test checks this block:\n%s", block.Text)
		}
	}
	return commands
}

// If TestGuidesInGo fails, Go code that people copy from a guide doesn't compile or doesn't work.
// All blocks go into one program, because linking takes most of the time.
func TestGuidesInGo(t *testing.T) {
	t.Parallel()
	complete := strings.NewReplacer(
		"\n…\n", "\nif err != nil { return err }\n",
		"{ … }", "{ seen(key.Key) }",
		`"/srv/files"`, "t.TempDir()",
		`"/var/cache/web/`, `t.TempDir() + "/`,
	)
	program := guideFile(t, "blocks.go.txt")
	for _, name := range append(slices.Collect(maps.Keys(guides)), "reference/follow", "develop/tests") {
		for i, code := range page.Code(readPage(t, name), "go") {
			place := fmt.Sprintf("<%s %d>", path.Base(name), i+1)
			if !strings.Contains(program, place) {
				t.Fatalf("blocks.go.txt lacks %s for\n%s", place, code)
			}
			program = strings.Replace(program, place, complete.Replace(code), 1)
		}
	}
	runPage(t, t.TempDir(), bashArray("program", program)+`
echo "$program" >blocks_test.go
export GOWORK=off FENCEKV_ADDR=`+harness.Start(t, 1).Nodes[0].URL+`
go -C "$2" test -vet=off -timeout 1m "$PWD/blocks_test.go" >go.out 2>&1`)
}

// codeSpans returns the code in the prose and tables of a page.
func codeSpans(text string) (spans []string) {
	for _, match := range inlineCode.FindAllStringSubmatch(text, -1) {
		if match[1] != "" {
			spans = append(spans, strings.NewReplacer("\n", " ", `\|`, "|").Replace(match[1]))
		}
	}
	return spans
}

func bashArray(name string, values ...string) string {
	var words []string
	for _, value := range values {
		words = append(words, "'"+strings.ReplaceAll(value, "'", `'\''`)+"'")
	}
	return name + "=(" + strings.Join(words, " ") + ")\n"
}

func guideFile(t *testing.T, name string) string {
	text, err := os.ReadFile("testdata/guides/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
