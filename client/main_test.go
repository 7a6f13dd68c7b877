package client_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/internal/local"
)

// TestMain gives the examples one empty store, so each needs its own keys. The node is another process,
// because go mod tidy would add an imported server to the go.sum of every user.
func TestMain(m *testing.M) {
	flag.Parse()
	code, err := runWithNode(m)
	if err != nil {
		fmt.Fprintln(os.Stderr, "start a node for the examples:", err)
	}
	os.Exit(code)
}

func runWithNode(m *testing.M) (code int, err error) {
	if wanted, err := runsExamples(); err != nil {
		return 1, err
	} else if !wanted {
		return m.Run(), nil
	}
	dir, err := os.MkdirTemp("", "client-examples")
	if err != nil {
		return 1, err
	}
	defer os.RemoveAll(dir)
	binary := os.Getenv("FENCEKV_BINARY")
	if binary == "" {
		binary = filepath.Join(dir, "fencekv.exe") // Windows needs the extension
		if output, err := exec.Command("go", "build", "-o", binary, "../cmd/fencekv").CombinedOutput(); err != nil {
			return 1, fmt.Errorf("%w\n%s", err, output)
		}
	}
	// The examples must never get the cluster or the credentials of whoever runs them.
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "FENCEKV_") {
			os.Unsetenv(name)
		}
	}
	cluster, err := local.New(local.Options{Dir: dir, Nodes: 1, Binary: binary})
	if err != nil {
		return 1, err
	}
	defer cluster.Kill()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := errors.Join(cluster.Start(ctx), os.Setenv("FENCEKV_ADDR", cluster.Endpoints()[0])); err != nil {
		return 1, err
	}
	return m.Run(), nil
}

// runsExamples reports whether -run may select an example. Other runs don't wait for the binary.
func runsExamples() (bool, error) {
	pattern := flag.Lookup("test.run").Value.String()
	pattern = regexp.MustCompile(`/[^|]*`).ReplaceAllString(pattern, "") // examples have no subtests
	selected, err := regexp.Compile(pattern)
	if err != nil {
		return true, nil // package testing reads the pattern more exactly
	}
	files, err := filepath.Glob("example*_test.go")
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			return false, err
		}
		for _, match := range regexp.MustCompile(`(?m)^func (Example\w*)`).FindAllSubmatch(source, -1) {
			if selected.Match(match[1]) {
				return true, nil
			}
		}
	}
	return len(files) == 0, err
}
