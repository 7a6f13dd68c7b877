package durable

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
)

// If this fails, an error leaves half a file, or a temporary file beside it.
func TestWriteFile(t *testing.T) {
	good := func(w *os.File) error {
		_, err := io.WriteString(w, "new")
		return err
	}
	for name, row := range map[string]struct {
		write func(*os.File) error
		place string
	}{
		"":            {good, "file"},
		"write fails": {func(w *os.File) error { return errors.Join(good(w), io.ErrShortWrite) }, "file"},
		// As a disk would that takes the bytes and then cannot keep them.
		"fsync fails":  {func(w *os.File) error { return errors.Join(good(w), w.Close()) }, "file"},
		"rename fails": {good, "directory"},
	} {
		dir := t.TempDir()
		if err := errors.Join(os.WriteFile(filepath.Join(dir, "file"), []byte("old"), 0o600), os.Mkdir(filepath.Join(dir, "directory"), 0o700)); err != nil {
			t.Fatal(err)
		}
		err := WriteFile(filepath.Join(dir, row.place), 0o640, row.write)
		if (err == nil) != (name == "") {
			t.Errorf("%s: %v", name, err)
		}
		want := "old"
		if name == "" {
			want = "new"
		}
		text, err := os.ReadFile(filepath.Join(dir, "file"))
		left, failed := os.ReadDir(dir)
		if err := errors.Join(err, failed); err != nil || string(text) != want || len(left) != 2 {
			t.Errorf("%s: %q, %v, %v", name, text, left, err)
		}
	}
}
