// Package frozen defines the files that are kept of each release. The release writes them with its
// own code, and every later build is compared with them. Fields may be added to the types here, but
// none may change, because the files are never written again.
package frozen

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/klauspost/compress/zstd"
)

// The files of a release.
const (
	LogFile     = "log.json.zst"     // a Log
	AnswersFile = "answers.json.zst" // Answers
	BackupFile  = "backup.fksnap"

	LogDirectory      = "with-log.tar.zst"      // a data directory whose log has every kind of operation
	SnapshotDirectory = "with-snapshot.tar.zst" // one whose snapshot has every kind of record
)

// Save writes a value as compressed JSON. The file must not exist.
func Save(t testing.TB, path string, value any) {
	t.Helper()
	text, err := json.Marshal(value)
	check(t, err)
	compress(t, path, text)
}

// Load reads what Save wrote.
func Load[T any](t testing.TB, path string) (value T) {
	t.Helper()
	check(t, json.Unmarshal(decompress(t, read(t, path)), &value))
	return value
}

// Pack writes an archive of the files in dir. The archive must not exist.
func Pack(t testing.TB, path, dir string) {
	t.Helper()
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	check(t, w.AddFS(os.DirFS(dir)))
	check(t, w.Close())
	compress(t, path, archive.Bytes())
}

// Unpack makes dir from an archive.
func Unpack(t testing.TB, path, dir string) {
	t.Helper()
	archive, err := zstd.NewReader(bytes.NewReader(read(t, path)))
	check(t, err)
	defer archive.Close()
	for r := tar.NewReader(archive); ; {
		head, err := r.Next()
		if err == io.EOF {
			return
		}
		check(t, err)
		name := filepath.Join(dir, filepath.FromSlash(head.Name))
		if head.Typeflag == tar.TypeDir {
			check(t, os.MkdirAll(name, 0o700))
			continue
		}
		check(t, os.MkdirAll(filepath.Dir(name), 0o700))
		create(t, name, r, head.FileInfo().Mode())
	}
}

func compress(t testing.TB, path string, data []byte) {
	t.Helper()
	w, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedBestCompression))
	check(t, err)
	create(t, path, bytes.NewReader(w.EncodeAll(data, nil)), 0o644)
}

func decompress(t testing.TB, data []byte) []byte {
	t.Helper()
	r, err := zstd.NewReader(nil)
	check(t, err)
	defer r.Close()
	data, err = r.DecodeAll(data, nil)
	check(t, err)
	return data
}

func create(t testing.TB, path string, from io.Reader, mode fs.FileMode) {
	t.Helper()
	file, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, mode.Perm())
	check(t, err)
	defer file.Close()
	_, err = io.Copy(file, from)
	check(t, err)
	check(t, file.Close())
}

func read(t testing.TB, path string) []byte {
	t.Helper()
	data, err := os.ReadFile(path)
	check(t, err)
	return data
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
