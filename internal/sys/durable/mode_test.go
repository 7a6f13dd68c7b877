package durable

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// onShare is a file on a file system that refuses every chmod.
type onShare struct{ *os.File }

func (onShare) Chmod(os.FileMode) error { return os.ErrPermission }

// If this fails, no backup can be saved on an SMB share, or everybody can read one there and nobody is told.
func TestRefusedChmod(t *testing.T) {
	for _, c := range []struct {
		has, wanted os.FileMode
		err         error
	}{
		{0o600, 0o600, nil},
		{0o644, 0o600, os.ErrPermission},
		{0o600, 0o640, os.ErrPermission},
	} {
		file, err := os.Create(filepath.Join(t.TempDir(), "file"))
		if err != nil {
			t.Fatal(err)
		}
		if err := file.Chmod(c.has); err != nil {
			t.Fatal(err)
		}
		if err := setMode(onShare{file}, "file", c.wanted); !errors.Is(err, c.err) {
			t.Errorf("from %v to %v: got %v, want %v", c.has, c.wanted, err, c.err)
		}
		file.Close()
	}
}
