package main

import (
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, some refusal leaves people without a next step, or sends them to the HTTP API.
func TestEveryCodeIsExplained(t *testing.T) {
	jargon := regexp.MustCompile("`|/v1/|GET|POST|Retry-After")
	for _, info := range wire.Codes() {
		var out strings.Builder
		exit := (&cli.App{Stderr: &out}).Explain(&wire.Problem{Code: info.Code, Detail: info.Text, Outcome: wire.NotApplied})
		want := "^fencekv: " + strings.ToLower(info.Title) + ": .+\n[A-Z].{15,79}\n  code +" + string(info.Code) + "\n  outcome +not_applied\n$"
		if !regexp.MustCompile(want).MatchString(out.String()) || jargon.MatchString(out.String()) {
			t.Errorf("%s is explained as:\n%s", info.Code, &out)
		}
		if exit != info.Exit {
			t.Errorf("%s: exit code %d, want %d", info.Code, exit, info.Exit)
		}
		for _, named := range regexp.MustCompile(`fencekv ([a-z ]+)`).FindAllStringSubmatch(info.Advice, -1) {
			if cmd, _, err := rootCommand(&cli.App{}).Find(strings.Fields(named[1])); err != nil || cmd.HasSubCommands() {
				t.Errorf("%s: there is no command %q", info.Code, named[0])
			}
		}
	}
}

// If this fails, a node's advice is buried in the first line, and a vaguer one follows it.
func TestAdviceOfNodesIsFound(t *testing.T) {
	lastSentence := regexp.MustCompile(`(?:detail|Sprintf\(|invalid\().*"[^"\n]*\. ([A-Z][^"\n]*)"`)
	statement := regexp.MustCompile(`^(The|This|It|Nothing|Otherwise)\b`)
	files, _ := filepath.Glob("../../httpapi/*.go")
	inner, _ := filepath.Glob("../../httpapi/internal/*/*.go")
	checked := 0
	for _, file := range append(files, inner...) {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, found := range lastSentence.FindAllStringSubmatch(string(source), -1) {
			checked++
			e := cli.DescribeRefusal(&cli.Refusal{Problem: &wire.Problem{Code: wire.CodeForbidden, Detail: "no. " + found[1]}})
			if e.Wrong != "forbidden: no" && !statement.MatchString(found[1]) {
				t.Errorf("%s: if %q is advice, add its verb to ownAdvice", file, found[1])
			}
		}
	}
	if checked == 0 {
		t.Error("found no texts in httpapi")
	}
}

// If this fails, people get an error of the network or the file system, and no way forward.
func TestLocalErrorsAreExplained(t *testing.T) {
	plain, stranger := httptest.NewServer(http.NotFoundHandler()), httptest.NewUnstartedServer(http.NotFoundHandler())
	defer plain.Close()
	stranger.Config.ErrorLog = log.New(io.Discard, "", 0)
	stranger.StartTLS()
	defer stranger.Close()
	for line, want := range map[string]string{
		"get k --timeout 1s --addr http://127.0.0.1:1":                        ":1: connection refused\nStart the node",
		"get k --timeout 2s --addr " + stranger.URL:                           "unknown authority\nGive the certificates",
		"get k --timeout 2s --addr https://" + plain.Listener.Addr().String(): "\nUse an http:// address",
		"verify missing":     "fencekv: missing: no such file or directory\nCheck the path",
		"verify main.go":     "\nGive a file that fencekv backup",
		"put k @testdata":    "is a directory\nGive the path of a file",
		"get k --timeout 0s": "above zero\nSee: fencekv get --help",
		"release x":          "\nSee: fencekv release --help",
	} {
		var out strings.Builder
		run(t.Context(), strings.Fields(line), nil, io.Discard, &out, nil)
		if !strings.Contains(out.String(), want) {
			t.Errorf("%s: got %q, want %q in it", line, &out, want)
		}
	}
}
