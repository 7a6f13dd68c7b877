//go:build linux

package clients

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/test/kit/counterparts"
	"github.com/fencekv/fencekv/test/kit/documents"
	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/seed"
)

// These programs get a node and prefixes, and print the document of each prefix as a line of JSON.
const (
	pythonReader = `
import decimal, json, sys, fencekv
def text(v):
    if isinstance(v, dict):
        return "{%s}" % ",".join(json.dumps(name) + ":" + text(field) for name, field in v.items())
    if isinstance(v, list):
        return "[%s]" % ",".join(map(text, v))
    return str(v) if isinstance(v, decimal.Decimal) else json.dumps(v)
with fencekv.Client([sys.argv[1]]) as kv:
    for prefix in sys.argv[2:]:
        print(text(kv.document(prefix, parse_float=decimal.Decimal)))`

	javaScriptReader = `
import assert from "node:assert/strict";
import { Client } from "../../clients/javascript/fencekv.js";
const [node, ...prefixes] = globalThis.Deno?.args ?? process.argv.slice(1);
const kv = new Client(node);
for (const prefix of prefixes) {
  const { value, text } = await kv.document(prefix);
  const rounded = JSON.stringify(value, (_, v) => (typeof v === "bigint" ? Number(v) : v));
  assert.deepEqual(JSON.parse(rounded), JSON.parse(text));
  process.stdout.write(text);
}`
)

// If this fails, a program in another language gets other names, values or types than the file had.
func TestClientsGetTheDocument(t *testing.T) {
	t.Parallel()
	args := []string{harness.Start(t, 1).Nodes[0].Endpoint()}
	var want []any
	for _, format := range documents.Formats() {
		for round := range uint64(3) {
			text, prefix := documents.Random(t, rand.New(rand.NewPCG(seed.Get(), round)), format), fmt.Sprint(format, round, "/")
			file := filepath.Join(t.TempDir(), "file."+format)
			if err := os.WriteFile(file, text, 0o600); err != nil {
				t.Fatal(err)
			}
			if output, err := harness.Command("apply", file, prefix, "--addr", args[0]); err != nil {
				t.Fatalf("%v\n%s", err, output)
			}
			args, want = append(args, prefix), append(want, documents.AsJSON(t, documents.Decode(t, format, text)))
		}
	}
	for language, command := range map[string][]string{
		"Python":     {"python3", "-B", "-c", pythonReader},
		"JavaScript": counterparts.JavaScript(t).Eval(javaScriptReader),
	} {
		t.Run(language, func(t *testing.T) {
			if _, err := exec.LookPath(command[0]); err != nil {
				t.Skip("needs Python 3.15 and Node.js 26")
			}
			program := process(t, command[0], append(command[1:], args...)...)
			program.Env = append(program.Environ(), "PYTHONPATH=../../clients/python/src")
			checkDocuments(t, program, want)
		})
	}
	t.Run("Java", func(t *testing.T) {
		checkDocuments(t, java(t, []string{"FENCEKV_ADDR=" + args[0]}, append([]string{javaPrograms, "documents"}, args[1:]...)...), want)
	})
}

func checkDocuments(t *testing.T, program *exec.Cmd, want []any) {
	var stderr strings.Builder
	program.Stderr = &stderr
	output, err := program.Output()
	if err != nil {
		t.Fatalf("%v\n%s", err, &stderr)
	}
	var got []any
	for line := range strings.Lines(string(output)) {
		got = append(got, documents.AsJSON(t, documents.Decode(t, "json", []byte(line))))
	}
	if diff := gocmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// If this fails, a typed export is the same document only to the TOML library that fencekv itself uses.
func TestPythonReadsTheSameTOML(t *testing.T) {
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("needs Python 3.15")
	}
	node, dir := harness.Start(t, 1).Nodes[0].Endpoint(), t.TempDir()
	file, export := filepath.Join(dir, "file.toml"), filepath.Join(dir, "export.toml")
	for round := range uint64(3) {
		if err := os.WriteFile(file, documents.Random(t, rand.New(rand.NewPCG(seed.Get(), round)), "toml"), 0o600); err != nil {
			t.Fatal(err)
		}
		prefix := fmt.Sprint(round, "/")
		for _, args := range [][]string{{"apply", file, prefix}, {"export", prefix, export, "--typed"}} {
			if output, err := harness.Command(append(args, "--addr", node)...); err != nil {
				t.Fatalf("%v\n%s", err, output)
			}
		}
		output, err := process(t, "python3", "-X", "utf8", "../kit/documents/print_toml.py", file, export).CombinedOutput()
		want, got, _ := strings.Cut(strings.TrimSpace(string(output)), "\n")
		if diff := gocmp.Diff(want, got); err != nil || diff != "" {
			t.Errorf("%v (-want +got):\n%s", err, diff)
		}
	}
}
