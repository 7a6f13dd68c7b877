package backupfile

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"filippo.io/age"
	"filippo.io/age/armor"
	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/sys/keyfile"
	"github.com/fencekv/fencekv/snapshot"
	"github.com/fencekv/fencekv/snapshot/format1"
)

const chunk = 64 << 10 // of age, without its tag of 16 bytes

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func finish(t *testing.T, plain []byte, w io.WriteCloser) {
	t.Helper()
	if _, err := w.Write(plain); errors.Join(err, w.Close()) != nil {
		t.Fatal("can't write the file", err)
	}
}

func encrypt(t *testing.T, plain []byte, recipients ...*age.X25519Recipient) []byte {
	var file bytes.Buffer
	finish(t, plain, must(Encrypt(&file, "c1", 17, recipients)))
	return file.Bytes()
}

// backupOf returns a backup with a value that can't be compressed.
func backupOf(size int) []byte {
	value := make([]byte, size)
	rand.Read(value)
	state, _ := fsm.New().Apply(fsm.Position{Index: 1, Term: 1}, fsm.NewCommand(fsm.Request{ID: "r"}, &fsm.Put{Key: "k", Value: value}))
	var file bytes.Buffer
	must(snapshot.WriteBackup(&file, state))
	return file.Bytes()
}

func verify(file io.Reader, keys *keyfile.Keys) error {
	r, err := Open(file, keys)
	if err == nil {
		_, err = format1.Verify(r, snapshot.NoLimit)
	}
	return err
}

// If this fails, some backup can't be restored with one of its keys.
func TestOpen(t *testing.T) {
	a, b := must(keyfile.Generate()), must(keyfile.Generate())
	for _, size := range []int{0, 1, chunk - 1, chunk, chunk + 1, 2 * chunk} {
		plain := bytes.Repeat([]byte("x"), size)
		var foreign, armored bytes.Buffer
		finish(t, plain, must(age.Encrypt(&foreign, b.Recipient())))
		finish(t, foreign.Bytes(), armor.NewWriter(&armored))
		for name, c := range map[string]struct {
			file  []byte
			label Label
		}{
			"plain":    {encrypt(t, plain), Label{}},
			"labelled": {encrypt(t, plain, a.Recipient(), b.Recipient()), Label{"c1", 17, ShortKeys(b.Recipient(), a.Recipient(), b.Recipient())}},
			"foreign":  {foreign.Bytes(), Label{}},
			"armored":  {armored.Bytes(), Label{}},
		} {
			r, err := Open(iotest.HalfReader(bytes.NewReader(c.file)), b)
			if err != nil {
				t.Fatalf("%s, %d bytes: %v", name, size, err)
			}
			if got, err := io.ReadAll(r); err != nil || !bytes.Equal(got, plain) {
				t.Errorf("%s: got %d of %d bytes, %v", name, len(got), size, err)
			}
			if diff := cmp.Diff([]any{name != "plain", c.label, int64(len(c.file))}, []any{r.Encrypted, r.Label, r.FileBytes()}); diff != "" {
				t.Errorf("%s, %d bytes (-want +got):\n%s", name, size, diff)
			}
		}
	}
}

// If this fails, a missing key passes for damage, and a restore falls back on an older backup.
func TestOtherKeys(t *testing.T) {
	right := must(keyfile.Generate()).Recipient()
	file := encrypt(t, backupOf(1), right)
	if bytes.Contains(file, []byte(right.String())) {
		t.Error("the file shows the whole public key")
	}
	for _, keys := range []*keyfile.Keys{nil, must(keyfile.Generate())} {
		err := verify(bytes.NewReader(file), keys)
		locked, ok := errors.AsType[*KeyError](err)
		if !ok || locked.ClusterID != "c1" || locked.Revision != 17 || !strings.Contains(err.Error(), right.String()[:12]) {
			t.Errorf("got %#v: %[1]v", err)
		}
	}
}

// If this fails, a part of a backup passes for all of it, or damage for a wrong key.
func TestDamage(t *testing.T) {
	keys := must(keyfile.Generate())
	const recognized = len("age-encryption.org/v1")
	for name, plain := range map[string][]byte{
		"one chunk":     backupOf(10),
		"three chunks":  backupOf(2 * chunk),
		"release 0.1.0": must(os.ReadFile("../../test/compat/testdata/0fc8240/first.backup")),
	} {
		file := encrypt(t, plain, keys.Recipient())
		if err := verify(bytes.NewReader(file), keys); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		places := []int{len(file) - 17, len(file) - 16, len(file) - 1}
		payload := len(file) - len(plain) - 16*(len(plain)/chunk+1)
		for i := payload; i < len(file); i += chunk + 16 {
			places = append(places, i-1, i, i+1)
		}
		for i := recognized; i < len(file) && name == "one chunk"; i++ {
			places = append(places, i)
		}
		for _, i := range places {
			changed := slices.Clone(file)
			changed[i] ^= 2
			for how, damaged := range map[string][]byte{"cut": file[:i], "changed": changed} {
				if err := verify(bytes.NewReader(damaged), keys); !errors.Is(err, ErrDamaged) {
					t.Errorf("%s, %s at %d of %d: %v", name, how, i, len(file), err)
				}
			}
		}
		if err := verify(bytes.NewReader(append(file, 0)), keys); !errors.Is(err, ErrDamaged) {
			t.Errorf("%s with another byte: %v", name, err)
		}
	}
}

// If this fails, a restore skips the newest backup because of a hiccup of the disk.
func TestReadErrorIsNoDamage(t *testing.T) {
	keys, failure := must(keyfile.Generate()), errors.New("the disk is gone")
	file := encrypt(t, backupOf(2*chunk), keys.Recipient())
	for _, length := range []int{0, 10, 50, chunk, len(file)} {
		if err := verify(io.MultiReader(bytes.NewReader(file[:length]), iotest.ErrReader(failure)), keys); !errors.Is(err, failure) {
			t.Errorf("after %d bytes: %v", length, err)
		}
	}
}
