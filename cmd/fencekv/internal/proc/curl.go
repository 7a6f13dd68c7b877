package proc

import (
	_ "embed"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/internal/text/lazy"
	"github.com/fencekv/fencekv/internal/text/shell"
)

// curl succeeds with any status, so a check that calls it would pass on a 503. The text of the check can't show
// whether that is meant. So each call goes through a wrapper, which sees its real arguments and where its output leads.
//
// A .curlrc with the option fail would also reach the calls whose error the check wants to read, and would make some
// versions of curl refuse --fail-with-body.

//go:embed curl.sh
var curlWrapper string

// wrapperVariable has curlWrapper, so that the wrapper needs no file of its own.
const wrapperVariable = "fencekv_curl"

// plainVariable tells the wrapper that a call which saves its response must fail, too. Nobody can see whether a file
// will be read. So that is only for a check of one line that calls curl itself, and passes no output on.
const plainVariable = "fencekv_curl_is_plain"

var isElaborate = lazy.Regexp("[^|]\\|[^|]|[`\n]|\\$\\(")

// hidesCalls matches a script in which the word curl may be something else. It defines a function of that name, or has
// several lines, which could be a here-document.
var hidesCalls = lazy.Regexp(`\bcurl\s*\(|\b(?:function|alias)\s+curl\b|\n.`)

// callWrapper is a command that takes the name or the path of curl, and then its arguments.
const callWrapper = `/bin/sh -c "$` + wrapperVariable + `" `

// curlCommand matches curl where a command begins, and has its name in the second group. It also matches quoted text,
// to skip that.
var curlCommand = lazy.Regexp(`'[^']*'|"(?:\\.|[^"\\])*"|\\(?s:.)|` +
	`((?:^|[;&|(\n])\s*(?:(?:[!{]|if|then|else|do|exec|command|env|timeout|nice|-[^vV]\S*|\d\S*|\w+=\S*)\s+)*)((?:[\w./${}~-]*/)?curl)[ \t]+[^\s(]`)

// Check is Shell for a script that asks whether a service works. In Run, its curl fails on a status of 400 or more,
// unless the script reads the response.
func Check(script string, args ...string) Command {
	c := Shell(script, args...)
	c.isCheck = true
	return c
}

// wrapCurl returns the command of a check with the wrapper in place. The caller removes its Scratch.
func wrapCurl(c Command) Command {
	dir := makeCurlDirectory(os.TempDir(), "/dev/shm") // a container whose root is read-only may still have the latter
	// A check can replace PATH, so its own calls are wrapped as well, wherever that is safe.
	script := wrapCurlCommands(c.Argv[2], dir != "" && hidesCalls().MatchString(c.Argv[2]))
	if dir != "" {
		script = "PATH=" + shell.Word(dir) + ":$PATH; " + script
	}
	if script == c.Argv[2] {
		return c
	}
	c.Env = append(slices.Clip(c.Env), wrapperVariable+"="+curlWrapper)
	if text := strings.TrimSpace(c.Argv[2]); strings.Contains(text, "curl ") && !isElaborate().MatchString(text) {
		c.Env = append(c.Env, plainVariable+"=1")
	}
	c.Argv = slices.Clone(c.Argv)
	c.Argv[2] = "exec 9>&1; " + script
	c.Scratch = dir
	return c
}

// wrapCurlCommands wraps the calls of curl in a script. With onlyPaths, it leaves those to PATH that have just the name.
func wrapCurlCommands(script string, onlyPaths bool) string {
	for _, match := range slices.Backward(curlCommand().FindAllStringSubmatchIndex(script, -1)) {
		from, to := match[4], match[5]
		if from < 0 { // quoted text
			continue
		}
		if !onlyPaths || script[from:to] != "curl" {
			script = script[:from] + callWrapper + script[from:]
		}
	}
	return script
}

// makeCurlDirectory returns a new directory for PATH whose curl is the wrapper. It returns "" if no parent can have
// programs. So it does without a real curl, because a script may then fall back on another program.
func makeCurlDirectory(parents ...string) string {
	if _, err := exec.LookPath("curl"); err != nil {
		return ""
	}
	for _, parent := range parents {
		parent, err := filepath.Abs(parent)
		if err != nil || strings.Contains(parent, ":") {
			continue
		}
		dir, err := os.MkdirTemp(parent, "fencekv-check-")
		if err != nil {
			continue
		}
		if writeCurl(dir) == nil {
			return dir
		}
		_ = os.RemoveAll(dir) // nothing uses it
	}
	return ""
}

func writeCurl(dir string) error {
	path := filepath.Join(dir, "curl")
	program := strings.Join([]string{
		"#!/bin/sh",
		"PATH=${PATH#*" + shell.Word(dir+":") + "}", // the real curl comes later
		"exec /bin/sh -c '" + strings.ReplaceAll(curlWrapper, "'", `'\''`) + `' curl "$@"`,
	}, "\n")
	if err := os.WriteFile(path, []byte(program), 0o700); err != nil {
		return err
	}
	_, err := exec.LookPath(path) // fails on a mount with noexec
	return err
}
