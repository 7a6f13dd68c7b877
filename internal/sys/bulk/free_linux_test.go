package bulk

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

// If this fails, the removal of an old snapshot cuts off somebody's copy, or a transfer to a follower.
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
		pace := &Pace{device: deviceOf(path)}
		release := pace.Hold(path)
		read, err := use(path)
		if err != nil {
			t.Fatal(err)
		}
		release()
		pace.Flush()
		if got, err := read(); !bytes.Equal(got, content) {
			t.Errorf("%s: %d of %d bytes are left: %v", name, len(got), len(content), err)
		}
	}
}

// If this fails, a new snapshot needs more space than the manual says, or a stop waits for rests.
func TestWriterHurriesFreeing(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		old := filepath.Join(dir, "old")
		file, err := os.Create(filepath.Join(dir, "new"))
		if err = errors.Join(err, os.WriteFile(old, make([]byte, 5*freedAtOnce), 0o600)); err != nil {
			t.Fatal(err)
		}
		defer file.Close()
		pace, began := &Pace{device: deviceOf(old)}, time.Now()
		pace.NoteLogged(1)
		if err := pace.Remove(old); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		pace.Writer(file, file)
		if took := time.Since(began); pace.freed != nil || took > stepTime {
			t.Errorf("after %s, the old file is freed: %t", took, pace.freed == nil)
		}
	})
}
