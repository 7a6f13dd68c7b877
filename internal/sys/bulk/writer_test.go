package bulk

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func randomBytes(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b)
	return b
}

// If this fails, a large file reaches the disk in one burst, or with other bytes.
func TestPieces(t *testing.T) {
	content := randomBytes(2*largestPiece + 5)
	for _, size := range []int{4093, largestPiece, len(content)} {
		var got bytes.Buffer
		var ends []int
		w := new(Pace).newWriter(&got, func() error { ends = append(ends, got.Len()); return nil })
		for part := range slices.Chunk(content, size) {
			if n, err := w.Write(part); n != len(part) || err != nil {
				t.Fatalf("wrote %d of %d bytes: %v", n, len(part), err)
			}
		}
		if !bytes.Equal(got.Bytes(), content) || !slices.Equal(ends, []int{largestPiece, 2 * largestPiece}) {
			t.Errorf("writes of %d bytes: %d bytes arrived, in pieces that end at %v", size, got.Len(), ends)
		}
	}
}

// If this fails, a snapshot crowds out a quiet log, falls behind a busy one, or rests for nothing.
func TestSharesDisk(t *testing.T) {
	const size = 512 << 20
	for name, c := range map[string]struct {
		disk        time.Duration // for a piece
		logged      int           // every millisecond
		least, most time.Duration // for the file
	}{
		"an idle log":               {0, 0, 0, 0},
		"a quiet log":               {0, 100, size / leastPiece * stepTime, size / leastPiece * stepTime},
		"a quiet log, slow disk":    {2 * stepTime, 100, size / leastPiece * 4 * stepTime, size / leastPiece * 4 * stepTime},
		"a quiet log, slow source":  {2 * longestRest, 100, size / leastPiece * 3 * longestRest, size / leastPiece * 3 * longestRest},
		"200 large writes a second": {2 * stepTime, 13 << 10, size / leastPiece * 4 * stepTime, size / (13 << 10) / lead * time.Millisecond},
		"a busy log":                {0, 64 << 10, 0, size / (64 << 10) / lead * 1010 * time.Microsecond},
		"a busy log, slow disk":     {40 * time.Millisecond, 64 << 10, 0, size / (64 << 10) * 1020 * time.Microsecond},
		"a log that has no limit":   {time.Millisecond, 64 << 20, size / largestPiece * time.Millisecond, time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			var pace Pace
			go func() {
				for tick := time.Tick(time.Millisecond); t.Context().Err() == nil; {
					select {
					case <-tick:
						pace.NoteLogged(c.logged)
					case <-t.Context().Done():
					}
				}
			}()
			time.Sleep(2 * time.Second)
			w, began := pace.newWriter(io.Discard, func() error { time.Sleep(c.disk); return nil }), time.Now()
			part := make([]byte, 1<<20)
			for range size / len(part) {
				_, _ = w.Write(part)
			}
			if took := time.Since(began); took < c.least || took > c.most {
				t.Errorf("%s: took %s, want %s to %s", name, took, c.least, c.most)
			}
		})
	}
}

func TestLogBecomesIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var pace Pace
		pace.NoteLogged(7)
		for _, want := range []int64{7, 7, 0, 0} {
			if total, perSecond := pace.logged(); total != 7 || perSecond != want {
				t.Errorf("%d bytes, and %d a second, want 7 and %d", total, perSecond, want)
			}
			time.Sleep(time.Second)
		}
	})
}

// If this fails, a file with a lost piece can count as complete, because its final sync may succeed.
func TestKeepsFailure(t *testing.T) {
	failure := errors.New("the disk has failed")
	next := failure
	w := new(Pace).newWriter(io.Discard, func() (err error) { err, next = next, nil; return err })
	for _, size := range []int{largestPiece, 1, largestPiece} {
		if _, err := w.Write(make([]byte, size)); !errors.Is(err, failure) {
			t.Errorf("a write of %d bytes: %v", size, err)
		}
	}
}

// If this fails, a backup on another disk is slowed down for nothing.
func TestOtherDisk(t *testing.T) {
	file, err := os.Create(filepath.Join(t.TempDir(), "large"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	for _, pace := range []*Pace{nil, {device: deviceOf(file.Name()) + 1}} {
		pace.NoteLogged(1)
		if pace.Writer(file, file) != file {
			t.Errorf("%v paces the file", pace)
		}
		if err := pace.Remove(file.Name() + ".missing"); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("the removal of a missing file: %v", err)
		}
		pace.Flush()
	}
}
