package certs

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

// If this fails, a client misses a new certificate, or reads its files all the time.
func TestStamp(t *testing.T) {
	files := Files{CA: filepath.Join(t.TempDir(), "ca.pem")}
	write := func(text string) {
		if err := os.WriteFile(files.CA, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(files.CA, time.Time{}, time.Unix(1, 0)); err != nil {
			t.Fatal(err)
		}
	}
	began := time.Now()
	later := began.Add(time.Hour)
	if files.Stamp(later).Matches(files.Stamp(later)) {
		t.Error("a missing file matches")
	}
	write("old")
	if files.Stamp(began).Matches(files.Stamp(began)) {
		t.Error("a file matches that may change again in the same tick")
	}
	old := files.Stamp(later)
	if !old.Matches(files.Stamp(later)) {
		t.Fatal("an unchanged file doesn't match")
	}
	for end := time.Now().Add(time.Minute); old.Matches(files.Stamp(later)); write("new") { // until the next tick
		if time.Now().After(end) {
			t.Fatal("a new text with the same size and time of modification matches")
		}
	}
}
