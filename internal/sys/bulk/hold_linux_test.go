package bulk

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// If this fails, the removal of an old snapshot or backup cuts off somebody's copy, or a transfer to a follower.
func TestHoldSparesWhatIsInUse(t *testing.T) {
	content := randomBytes(2*freedAtOnce + 1)
	for name, use := range map[string]func(path string) (read func() ([]byte, error), err error){
		"not deleted": func(path string) (func() ([]byte, error), error) {
			return func() ([]byte, error) { return os.ReadFile(path) }, nil
		},
		"a hard link": func(path string) (func() ([]byte, error), error) {
			if err := os.Link(path, path+".link"); err != nil {
				return nil, err
			}
			return func() ([]byte, error) { return os.ReadFile(path + ".link") }, os.Remove(path)
		},
		"a reader": func(path string) (func() ([]byte, error), error) {
			file, err := os.Open(path)
			if err != nil {
				return nil, err
			}
			return func() ([]byte, error) { defer file.Close(); return io.ReadAll(file) }, os.Remove(path)
		},
	} {
		path := filepath.Join(t.TempDir(), "large")
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
		free := new(Pace).Hold(path)
		read, err := use(path)
		if err != nil {
			t.Fatal(err)
		}
		free()
		if got, err := read(); !bytes.Equal(got, content) {
			t.Errorf("%s: %d of %d bytes are left: %v", name, len(got), len(content), err)
		}
	}
}

// If this fails, all blocks of a large file are freed in one step.
func TestRemoveShrinks(t *testing.T) {
	path := filepath.Join(t.TempDir(), "large")
	if err := os.WriteFile(path, make([]byte, 3*freedAtOnce+1), 0o600); err != nil {
		t.Fatal(err)
	}
	witness, err := os.OpenFile(path, unix.O_PATH, 0) // which is no reader
	if err != nil {
		t.Fatal(err)
	}
	defer witness.Close()
	if err := new(Pace).Remove(path); err != nil {
		t.Fatal(err)
	}
	info, err := witness.Stat()
	if err != nil {
		t.Fatal(err)
	}
	if info.Size() > freedAtOnce {
		t.Errorf("the last step frees %d bytes", info.Size())
	}
}
