//go:build linux

package system

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/test/kit/counterparts"
	"github.com/fencekv/fencekv/test/kit/seed"
)

// valuesForEnv returns values that people have, and many random ones.
func valuesForEnv() tree.Tree {
	values := tree.Tree{}
	add := func(text string) { values[fmt.Sprint("V", len(values))] = tree.Value{Data: []byte(text)} }
	for _, text := range []string{
		"", "se$ret", "-----BEGIN-----\nAAAA==\n-----END-----\n", `C:\new\table`, `{"a": "b"}`, "it's", " padded\t", "a #b", "$(id) `id`", "~",
	} {
		add(text)
	}
	pieces := []string{"a", "n", " ", "\t", "\n", "\r", "'", `"`, "`", `\`, "$", "${", "}", "#", "=", ":", "-", "~", "!", "ü", "\u2028", "\u0085", "\x1b", "\x01", "export ", "X=1"}
	random := rand.New(rand.NewPCG(seed.Get(), 2))
	for range 3000 {
		var text string
		for range random.IntN(7) {
			text += pieces[random.IntN(len(pieces))]
		}
		add(text)
	}
	return values
}

// If this fails, a program that reads an exported .env file gets another password than the stored one,
// without a warning.
func TestExportedEnvInOtherPrograms(t *testing.T) {
	t.Parallel()
	// Each prints NAME=value and a zero byte for each variable of the file in its last argument.
	const shell = `set -a; . "$0"; exec env -0`
	for name, argv := range map[string][]string{
		"sh":   {"sh", "-c", shell},
		"bash": {"bash", "-c", shell},
		"python-dotenv": {"python3", "-X", "utf8", "-c", `import sys, dotenv
for name, value in dotenv.dotenv_values(sys.argv[1]).items(): print(name + "=" + value, end="\0")`},
		"Node.js": {"node", "-e", `for (const [name, value] of Object.entries(process.env)) process.stdout.write(name + "=" + value + "\0")`, "--env-file"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if argv[0] == "python3" {
				argv[0] = counterparts.PythonWithLibraries(t)
			}
			want := valuesForEnv()
			maps.DeleteFunc(want, func(key string, v tree.Value) bool {
				if strings.HasSuffix(name, "sh") {
					return bytes.ContainsRune(v.Data, '\r')
				}
				return tree.EnvWarnings(tree.Tree{key: v}) != nil
			})
			text, err := tree.Write(want, tree.Env)
			if err != nil {
				t.Fatal(err)
			}
			file := filepath.Join(t.TempDir(), "exported.env")
			if err := os.WriteFile(file, text, 0o600); err != nil {
				t.Fatal(err)
			}
			read := func(file string) ([]byte, error) { return exec.Command(argv[0], append(argv[1:], file)...).Output() }
			if _, err := read(os.DevNull); err != nil {
				t.Skipf("needs %s, in a version that reads .env files: %v", name, err)
			}
			printed, err := read(file)
			if err != nil {
				t.Fatal(err)
			}
			got := map[string]string{}
			for pair := range strings.SplitSeq(string(printed), "\x00") {
				name, value, _ := strings.Cut(pair, "=")
				got[name] = value
			}
			for _, key := range want.Keys() {
				if value, set := got[key]; !set || value != want[key].Text() {
					t.Fatalf("%s is %q (set: %t), want %q", key, value, set, want[key].Data)
				}
			}
		})
	}
}
