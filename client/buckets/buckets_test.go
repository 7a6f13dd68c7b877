package buckets_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"time"

	"github.com/fencekv/fencekv/client/buckets"
)

// TestObjects lives through the lives of a few objects: made once, read, listed,
// deleted; and each thing that cannot be done is told by its own error.
func TestObjects(t *testing.T) {
	each(t, func(t *testing.T, b *buckets.Bucket) {
		before := time.Now()
		want := map[string]string{"app/a": "first", "app/b c+ü%": "second", "app/empty": "", "apple": "third", "other/a": "fourth"}
		for path, content := range want {
			create(t, b, path, content)
		}
		err := b.Create(t.Context(), "app/a", 5, strings.NewReader("later"))
		if !errors.Is(err, fs.ErrExist) {
			t.Errorf("create what exists: %v", err)
		}
		expect(t, b, "", want)
		expect(t, b, "app/", map[string]string{"app/a": "first", "app/b c+ü%": "second", "app/empty": ""})
		expect(t, b, "app", map[string]string{"app/a": "first", "app/b c+ü%": "second", "app/empty": "", "apple": "third"})
		expect(t, b, "nothing/", nil)

		err = b.List(t.Context(), "app/a", func(path string, _ int64, modified time.Time) error {
			if age := modified.Sub(before); age < -time.Minute || age > time.Minute {
				t.Errorf("%s was modified at %v, not about %v", path, modified, before)
			}
			return nil
		})
		if err != nil {
			t.Error(err)
		}
		enough, calls := errors.New("enough"), 0
		err = b.List(t.Context(), "", func(string, int64, time.Time) error { calls++; return enough })
		if err != enough || calls != 1 {
			t.Errorf("the list went on for %d calls and ended with %v", calls, err)
		}

		if err := b.Delete(t.Context(), "app/a"); err != nil {
			t.Fatal(err)
		}
		if err := b.Delete(t.Context(), "app/a"); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("delete what is deleted: %v", err)
		}
		if r, err := b.Open(t.Context(), "app/a"); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("open what is deleted: %v, %v", r, err)
		}
		create(t, b, "app/a", "again")
		want["app/a"] = "again"
		expect(t, b, "", want)
	})
}

// TestNothingOfAFailure ends uploads in every way before their end, small ones
// and ones of many parts, and finds nothing of them.
func TestNothingOfAFailure(t *testing.T) {
	failed := errors.New("the disk is broken")
	each(t, func(t *testing.T, b *buckets.Bucket) {
		for _, size := range []int64{0, 100, 1 << 20, 20 << 20} {
			ctx, cancel := context.WithCancel(t.Context())
			ended := iotest.ErrReader(context.Canceled)
			for name, failure := range map[string]struct {
				ctx     context.Context
				content io.Reader
				want    error // nil for any
			}{
				"short":   {t.Context(), content(1, size), io.ErrUnexpectedEOF},
				"long":    {t.Context(), content(1, size+2), nil},
				"broken":  {t.Context(), io.MultiReader(content(1, size), iotest.ErrReader(failed)), failed},
				"too far": {t.Context(), io.MultiReader(content(1, size+1), iotest.ErrReader(failed)), failed},
				"ended":   {ctx, io.MultiReader(content(1, size), call(cancel), ended), context.Canceled},
			} {
				err := b.Create(failure.ctx, "a", size+1, failure.content)
				if err == nil || errors.Is(err, fs.ErrExist) || failure.want != nil && !errors.Is(err, failure.want) {
					t.Errorf("%s after %d bytes: %v", name, size, err)
				}
				expect(t, b, "", nil)
			}
		}
		create(t, b, "a", "whole")
		expect(t, b, "", map[string]string{"a": "whole"})
	})
}

// TestOneCreator has sixteen create one object at once, with contents that tell
// who it was: one succeeds, all others hear that it exists, and what the one
// wrote is there.
func TestOneCreator(t *testing.T) {
	each(t, func(t *testing.T, b *buckets.Bucket) {
		for round := range 5 {
			path := fmt.Sprintf("race/%d", round)
			var done sync.WaitGroup
			start := make(chan struct{})
			errs := make([]error, 16)
			for i := range errs {
				done.Go(func() {
					<-start
					text := fmt.Sprintf("content of %d", i)
					errs[i] = b.Create(t.Context(), path, int64(len(text)), strings.NewReader(text))
				})
			}
			close(start)
			done.Wait()
			winner := slices.Index(errs, nil)
			for i, err := range errs {
				if i != winner && !errors.Is(err, fs.ErrExist) {
					t.Errorf("creator %d, besides %d: %v", i, winner, err)
				}
			}
			expect(t, b, path, map[string]string{path: fmt.Sprintf("content of %d", winner)})
		}
	})
}

// TestLarge writes and reads an object too large for one request, from a reader
// that can only go forward, and tries to create it again.
func TestLarge(t *testing.T) {
	const size = 20 << 20
	each(t, func(t *testing.T, b *buckets.Bucket) { createLarge(t, b, size) })
}

// TestParts looks at what S3 was asked in the same story: parts, completed under
// the condition that there is no such object, and none left of uploads that failed.
func TestParts(t *testing.T) {
	server := startAmazon(t)
	b := openBucket(t, server.url)
	createLarge(t, b, 20<<20)
	if server.completions != 2 {
		t.Errorf("%d multi-part uploads were completed under the condition, want 2", server.completions)
	}
	if n := server.unfinished(t); n != 0 {
		t.Errorf("%d uploads left after one that was refused", n)
	}
	ctx, cancel := context.WithCancel(t.Context())
	for _, end := range []io.Reader{strings.NewReader(""), iotest.ErrReader(io.ErrNoProgress), call(cancel)} {
		unfinished := 0
		look := call(func() { unfinished = server.unfinished(t) })
		if err := b.Create(ctx, "b", 40<<20, io.MultiReader(content(1, 30<<20), look, end)); err == nil {
			t.Error("created of less than its size")
		}
		if left := server.unfinished(t); unfinished != 1 || left != 0 {
			t.Errorf("%d uploads while one was under way, %d after it failed", unfinished, left)
		}
	}
}

// TestFolderOfOthers has another process, which shares no lock, make the object
// just before Create does. The library's look at the path must not find it, as if
// it came right after: so it is a link that leads nowhere.
func TestFolderOfOthers(t *testing.T) {
	folder := t.TempDir()
	b := openBucket(t, "file://"+folder)
	if err := os.Symlink("nowhere", filepath.Join(folder, "a")); err != nil {
		t.Fatal(err)
	}
	if err := b.Create(t.Context(), "a", 4, strings.NewReader("ours")); !errors.Is(err, fs.ErrExist) {
		t.Error(err)
	}
	names, err := filepath.Glob(filepath.Join(folder, "*"))
	if err != nil || len(names) != 1 {
		t.Errorf("the folder has %q, want one name: %v", names, err)
	}
	if target, err := os.Readlink(names[0]); target != "nowhere" {
		t.Errorf("what was there is replaced: %q, %v", target, err)
	}
}

// createLarge creates an object of size bytes twice and reads the first back.
func createLarge(t *testing.T, b *buckets.Bucket, size int64) {
	t.Helper()
	if err := b.Create(t.Context(), "large", size, content(1, size)); err != nil {
		t.Fatal(err)
	}
	if err := b.Create(t.Context(), "large", size, content(2, size)); !errors.Is(err, fs.ErrExist) {
		t.Errorf("create what exists: %v", err)
	}
	want, err := io.ReadAll(content(1, size))
	if err != nil {
		t.Fatal(err)
	}
	expect(t, b, "", map[string]string{"large": string(want)})
}

func create(t *testing.T, b *buckets.Bucket, path, text string) {
	t.Helper()
	if err := b.Create(t.Context(), path, int64(len(text)), strings.NewReader(text)); err != nil {
		t.Fatal(err)
	}
}

// expect holds what is listed under prefix, and its content, to want.
func expect(t *testing.T, b *buckets.Bucket, prefix string, want map[string]string) {
	t.Helper()
	seen := 0
	err := b.List(t.Context(), prefix, func(path string, size int64, _ time.Time) error {
		seen++
		text, known := want[path]
		if !known || size != int64(len(text)) {
			t.Errorf("%q is listed with %d bytes", path, size)
		}
		return nil
	})
	if err != nil || seen != len(want) {
		t.Errorf("%d objects are listed under %q, want %d: %v", seen, prefix, len(want), err)
	}
	for path, text := range want {
		r, err := b.Open(t.Context(), path)
		if err != nil {
			t.Error(err)
			continue
		}
		got, err := io.ReadAll(r)
		if err := errors.Join(err, r.Close()); err != nil || !bytes.Equal(got, []byte(text)) {
			t.Errorf("%q has %d bytes that are not the %d written: %v", path, len(got), len(text), err)
		}
	}
}

// content returns n bytes that depend on seed, in a reader that is nothing more.
func content(seed byte, n int64) io.Reader {
	return io.LimitReader(rand.NewChaCha8([32]byte{seed}), n)
}

// call returns an empty reader that does something when it is read.
func call(do func()) io.Reader { return hook(do) }

type hook func()

func (h hook) Read([]byte) (int, error) { h(); return 0, io.EOF }
