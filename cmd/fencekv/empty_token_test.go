//go:build unix

package main

import (
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/page"
)

var (
	// passesToken matches a line that gives a program a token from a variable, or relies on fencekv lock for that.
	passesToken = regexp.MustCompile(`(fence-token|Fence-Token:|FENCE_TOKEN)[ =]"?(\$|TOKEN)|\$\{?FENCEKV_(FENCE_TOKEN|LOCK)|=\$\{?PGAPPNAME`)
	// shellRefusal matches what dash and bash say to ${NAME:?}.
	shellRefusal = regexp.MustCompile(`(TOKEN|PGAPPNAME): parameter (not set or null|null or not set)`)
	codeInProse  = regexp.MustCompile("`([^`\n]+)`")
	localNode    = regexp.MustCompile(`localhost:87\d0`)
)

// shownScript is a script that users may copy.
type shownScript struct {
	source string
	text   string
	files  []page.Block // the examples on its page, some of which it may run
}

// If this fails, a script that people copy from us continues with an empty token, and overwrites the work of
// the lock's holder.
func TestShownScriptsFailWithoutToken(t *testing.T) {
	if _, err := exec.LookPath("jq"); err != nil {
		t.Skip("needs jq")
	}
	scripts := slices.DeleteFunc(shownScripts(t), func(s shownScript) bool { return !needsToken(s.text) })
	for _, source := range []string{"fencekv put", "docs/reference/http.md", "examples/task-queue/README.md", "examples/publish/publish.sh"} {
		if !slices.ContainsFunc(scripts, func(s shownScript) bool { return s.source == source }) {
			t.Errorf("found no script in %s", source)
		}
	}
	for _, s := range scripts {
		t.Run(s.source, func(t *testing.T) {
			// A failed acquire leaves an empty file, or a refusal in which jq finds null.
			s.checkFails(t, "")
			if strings.Contains(s.text, "lock.json") {
				s.checkFails(t, `{"status":423,"code":"lock_held"}`)
			}
		})
	}
}

// needsToken reports whether a script passes a token that it has not got from fencekv lock on the same line.
func needsToken(script string) bool {
	return slices.ContainsFunc(strings.Split(script, "\n"), func(line string) bool {
		return passesToken.MatchString(line) && !strings.HasPrefix(line, "fencekv lock ")
	})
}

// checkFails runs the script with empty tokens, and with response as the saved result of its acquire.
func (s shownScript) checkFails(t *testing.T, response string) {
	var writes atomic.Int64
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet && !strings.HasPrefix(r.URL.Path, wire.RouteAcquire) {
			writes.Add(1)
		}
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(http.StatusLocked)
		fmt.Fprint(w, `{"status":423,"code":"lock_held","outcome":"not_applied"}`)
	}))
	defer node.Close()

	dir := t.TempDir()
	saved := []page.Block{{SaveAs: "lock.json", Text: response}, {SaveAs: "claim.json", Text: response}}
	for _, file := range append(saved, s.files...) {
		if file.SaveAs == "" {
			continue
		}
		if err := os.WriteFile(filepath.Join(dir, file.SaveAs), []byte(file.Text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.CommandContext(t.Context(), "sh", "-c", "--", localNode.ReplaceAllString(s.text, node.Listener.Addr().String()), "sh", "lock.json", dir)
	cmd.Dir = dir
	cmd.Env = []string{
		"PATH=" + os.Getenv("PATH"), "HOME=" + dir, "GORACE=atexit_sleep_ms=0", "FENCEKV_ADDR=" + node.URL, "FENCEKV_LOCK=job",
		"FENCEKV_FENCE_TOKEN=", "TOKEN=", "PGAPPNAME=", "URL=unix://" + filepath.Join(dir, "no-redis"),
	}
	output, err := cmd.CombinedOutput()
	if err == nil || !shellRefusal.Match(output) {
		t.Errorf("want a failure because the token is empty, got %v:\n%s\nThe script:\n%s", err, output, s.text)
	}
	if writes.Load() > 0 {
		t.Errorf("the script has sent a write:\n%s", s.text)
	}
}

// shownScripts returns the examples in the help, the manual, the README and the folder examples.
func shownScripts(t *testing.T) (scripts []shownScript) {
	cli.Walk(rootCommand(&cli.App{}), func(cmd *cobra.Command) {
		for example := range strings.SplitSeq(cmd.Example, "\n") {
			scripts = append(scripts, shownScript{source: cmd.CommandPath(), text: strings.TrimSpace(example)})
		}
	})
	root := os.DirFS("../..")
	collect := func(path string, _ fs.DirEntry, err error) error {
		isScript := strings.HasSuffix(path, ".sh")
		isPage := strings.HasSuffix(path, ".md") && path != "docs/reference/commands.md" // that one repeats the help
		if err != nil || !isScript && !isPage {
			return err
		}
		text, err := fs.ReadFile(root, path)
		if isScript {
			scripts = append(scripts, shownScript{source: path, text: string(text)})
		} else {
			scripts = append(scripts, scriptsOfPage(path, string(text))...)
		}
		return err
	}
	for _, top := range []string{"README.md", "docs", "examples"} {
		if err := fs.WalkDir(root, top, collect); err != nil {
			t.Fatal(err)
		}
	}
	return scripts
}

// scriptsOfPage returns the blocks of a page, and the code in its prose.
func scriptsOfPage(path, text string) (scripts []shownScript) {
	blocks := page.Blocks(text)
	for _, b := range blocks {
		text = strings.Replace(text, "```"+b.Language+"\n"+b.Text+"```", "", 1)
		scripts = append(scripts, shownScript{path, strings.ReplaceAll("\n"+b.Text, "\n$ ", "\n"), blocks})
	}
	for _, code := range codeInProse.FindAllStringSubmatch(text, -1) {
		scripts = append(scripts, shownScript{source: path, text: code[1]})
	}
	return scripts
}
