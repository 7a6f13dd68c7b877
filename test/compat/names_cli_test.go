//go:build unix

package compat

import (
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// listCommands lists the commands, aliases and flags that the Tab key and the help show. A command
// has only the flags that its parent lacks.
func listCommands(t *testing.T, b build) names {
	// The Tab key may ask a cluster, and that must not be one of whoever runs the test.
	cluster := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { t.Errorf("completion asks for %s", r.URL) }))
	defer cluster.Close()
	t.Setenv("FENCEKV_ADDR", cluster.URL)
	defer t.Setenv("FENCEKV_ADDR", "")
	found := names{}
	aliases := regexp.MustCompile(`(?m)^Aliases:\n +(.*)`)
	var visit func(command, inherited []string, help string)
	visit = func(command, inherited []string, help string) {
		flags := complete(t, b, command, "-")
		for _, flag := range flags {
			if !slices.Contains(inherited, flag) {
				found.add(slices.Concat([]string{"flag"}, command, []string{flag})...)
			}
		}
		if match := aliases.FindStringSubmatch(help); match != nil {
			for alias := range strings.SplitSeq(match[1], ", ") {
				found.add(slices.Concat([]string{"command"}, command[:len(command)-1], []string{alias})...)
			}
		}
		if !strings.Contains(help, "Commands:") && len(command) > 0 {
			return
		}
		for _, sub := range complete(t, b, command, "") {
			below := append(slices.Clip(command), sub)
			// Any other word gets an error, or the help of its parent.
			if own, err := helpOf(b, below); sub != "help" && err == nil && own != help {
				found.add(append([]string{"command"}, below...)...)
				visit(below, flags, own)
			}
		}
	}
	help, err := helpOf(b, nil)
	check(t, err)
	visit(nil, nil, help)
	return found
}

// complete returns what the Tab key offers after a command.
func complete(t *testing.T, b build, command []string, typed string) (words []string) {
	for line := range strings.Lines(run(t, ".", b.binary, slices.Concat([]string{"__completeNoDesc"}, command, []string{typed})...)) {
		if line[0] != ':' {
			words = append(words, strings.TrimSpace(line))
		}
	}
	return words
}

func helpOf(b build, command []string) (string, error) {
	help, err := exec.Command(b.binary, append(slices.Clip(command), "--help")...).Output()
	return string(help), err
}

// listSettings lists the environment variables that fencekv serve reads in place of flags. It gives
// each a bad value, and sees which of them the error names. That leaves out those that take any text.
func listSettings(t *testing.T, b build) names {
	serve := exec.Command(b.binary, "serve", "--config", filepath.Join(t.TempDir(), "missing")) // so it never starts
	serve.Env = os.Environ()
	for _, flag := range complete(t, b, []string{"serve"}, "--") {
		serve.Env = append(serve.Env, "FENCEKV_"+strings.ToUpper(strings.ReplaceAll(flag[2:], "-", "_"))+"=?")
	}
	serve.Env = slices.DeleteFunc(serve.Env, regexp.MustCompile(`^FENCEKV_(ADDR|CONTEXT|FENCE_TOKEN|CACERT|CERT|KEY|LOGIN_\w+)=`).MatchString)
	output, _ := serve.CombinedOutput()
	found := names{}
	for _, variable := range regexp.MustCompile(`FENCEKV_\w+`).FindAllString(string(output), -1) {
		if variable != "FENCEKV_HELP" {
			found.add("setting", variable)
		}
	}
	return found
}
