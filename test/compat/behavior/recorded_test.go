//go:build linux

package behavior

import (
	"bytes"
	"crypto/sha256"
	"encoding/gob"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"
)

// recording is the path of a file with the results of a release for a case. A release never changes,
// so it needn't run again while this build agrees with them. That saves half of the processes.
type recording string

// recordingOf returns a file beside the release's binary. Its name depends on the case, and on the code
// that runs it.
func recordingOf(t *testing.T, c corpusCase, binary string) recording {
	sources, err := filepath.Glob("*_test.go")
	check(t, err)
	input := txtar.Format(c.files)
	for _, path := range append(sources, "testdata/helpers.sh") {
		text, err := os.ReadFile(path)
		check(t, err)
		input = append(input, text...)
	}
	return recording(filepath.Join(filepath.Dir(binary), "results", fmt.Sprintf("%s-%.8x", c.name, sha256.Sum256(input))))
}

// read returns nil if the file is missing or incomplete.
func (r recording) read() (results []result) {
	var steps [][]string
	if data, err := os.ReadFile(string(r)); err != nil || gob.NewDecoder(bytes.NewReader(data)).Decode(&steps) != nil {
		return nil
	}
	for _, lines := range steps {
		results = append(results, result{lines: lines})
	}
	return results
}

func (r recording) write(t *testing.T, results []result) {
	var steps [][]string
	for _, result := range results {
		steps = append(steps, result.lines)
	}
	var data bytes.Buffer
	check(t, gob.NewEncoder(&data).Encode(steps))
	check(t, os.MkdirAll(filepath.Dir(string(r)), 0o700))
	check(t, os.WriteFile(string(r), data.Bytes(), 0o600))
}
