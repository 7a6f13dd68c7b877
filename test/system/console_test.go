//go:build linux

package system

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/page"
)

var (
	pageKeys = map[string]string{"Enter": "\n", "Ctrl-C": "\x03", "Ctrl-Z": ctrlZ}
	// exitPrompt matches the prompt of a pageTerminal, which has the last command's exit code.
	exitPrompt = regexp.MustCompile(`<exit (\d+)>`)
)

// pageReader follows the console blocks of a page as a person would, in real terminals.
type pageReader struct {
	t         *testing.T
	dir       string
	enter     []string    // a command that runs its further arguments on the reader's computer; nil for this one
	steps     []page.Step // those that are left, of all blocks
	terminals map[string]*pageTerminal
}

// follow takes the next n steps. A new terminal gets the environment env.
func (r *pageReader) follow(n int, env []string) {
	for range n {
		step := r.steps[0]
		r.steps = r.steps[1:]
		if r.terminals[step.Terminal] == nil {
			r.terminals[step.Terminal] = openPageTerminal(r.t, r.dir, env, r.enter...)
		}
		// A command keeps running if the page comes back to it, with a key or for more output.
		next := slices.IndexFunc(r.steps, func(s page.Step) bool { return s.Terminal == step.Terminal })
		r.terminals[step.Terminal].take(step, next < 0 || r.steps[next].Command != "")
	}
}

// pageTerminal is an interactive bash that doesn't echo its input.
type pageTerminal struct {
	*shellStory
	command string // the last one
	seen    int    // how much of the screen belongs to earlier commands
	want    string // what the page has shown of the last command's output
}

func openPageTerminal(t *testing.T, dir string, env []string, enter ...string) *pageTerminal {
	home := t.TempDir() // marks the processes of this terminal
	own := []string{"HOME=" + home, "TERM=dumb", "NO_COLOR=1", "LC_ALL=C", "HISTFILE="}
	p := &pageTerminal{shellStory: &shellStory{T: t, dir: home, env: slices.Concat(env, own)}}
	t.Cleanup(p.end)
	p.write("rc", fmt.Sprintf("cd %q; stty -echo; PS1='<exit $?>' PS2= PROMPT_COMMAND=\n", dir))
	p.open(slices.Concat(enter, []string{"env"}, own, []string{"bash", "--rcfile", filepath.Join(home, "rc"), "--noediting", "-i"})...)
	p.awaitPrompt()
	return p
}

// take types a step and waits for its output, and also for the end of the command if it exits.
func (p *pageTerminal) take(step page.Step, exits bool) {
	if step.Command != "" {
		p.command, p.want = step.Command, ""
		p.press(step.Command + "\n")
	}
	p.press(pageKeys[step.Key])
	p.want += step.Output
	switch {
	case step.Key == "Ctrl-Z":
		p.awaitPrompt()
		// A process that has yet to handle the signal could read the next command, or miss fg.
		harness.Await(p, "the job to stop", func() bool { return !slices.ContainsFunc(p.processes(), hasYetToStop) })
	case exits:
		p.awaitExit()
	default:
		harness.Await(p, fmt.Sprintf("%s to print\n%s", p.command, p.want), func() bool {
			return shows(p.want+"…", p.shown()[p.seen:], stableWords)
		})
	}
}

// awaitExit compares the whole output and the exit code of the last command with the page. If the
// command's comment says "repeat", it runs until they match.
func (p *pageTerminal) awaitExit() {
	_, comment, _ := strings.Cut(p.command, "  # ")
	var got, code string
	matches := func() bool {
		got, code = p.awaitPrompt()
		return shows(p.want, got, stableWords) && (code != "0") == strings.HasPrefix(comment, "fails")
	}
	for end := time.Now().Add(harness.Patience); !matches(); time.Sleep(200 * time.Millisecond) {
		if !strings.Contains(comment, "repeat") || time.Now().After(end) {
			p.Fatalf("for %s the page shows\n%s\nand it exits with %s after\n%s", p.command, p.want, code, got)
		}
		p.press(p.command + "\n")
	}
}

// awaitPrompt returns the output before the next prompt, and the exit code.
func (p *pageTerminal) awaitPrompt() (output, code string) {
	harness.Await(p, "the prompt after "+p.command, func() bool { return exitPrompt.MatchString(p.shown()[p.seen:]) })
	screen := p.shown()[p.seen:]
	at := exitPrompt.FindStringSubmatchIndex(screen)
	p.seen += at[1]
	return screen[:at[0]], screen[at[2]:at[3]]
}

// hasYetToStop reports whether a process still runs after Ctrl-Z. The shell and the helper processes
// of fencekv never stop.
func hasYetToStop(pid int) bool {
	if program := programOf(pid); program == "bash" || strings.HasPrefix(program, "fence-") {
		return false
	}
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	return err == nil && !strings.Contains(string(status), "State:\tT")
}
