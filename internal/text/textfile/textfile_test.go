package textfile_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/fencekv/fencekv/internal/text/textfile"
	"github.com/fencekv/fencekv/internal/text/textfile/saved"
)

// If this fails, a file means something else after a colleague's editor has saved it.
func TestSavedForms(t *testing.T) {
	const want = "name: Zoë 🙂\ufffd\n\nport: 1\n"
	forms := append(saved.Forms(want), saved.Form{Name: "mixed", Data: []byte("\ufeff\ufeffname: Zoë 🙂\ufffd\r\n\rport: 1\n")})
	for _, form := range forms {
		path, before := filepath.Join(t.TempDir(), "f"), bytes.Clone(form.Data)
		if err := os.WriteFile(path, form.Data, 0o600); err != nil {
			t.Fatal(err)
		}
		for _, arg := range []string{path, "-"} {
			if _, got, err := textfile.ReadArg(arg, bytes.NewReader(form.Data), len(form.Data)); err != nil || string(got) != want {
				t.Errorf("%s from %s: %q, %v", form.Name, arg, got, err)
			}
		}
		if got, _ := textfile.DecodeValue(form.Data); string(got) != want || !bytes.Equal(form.Data, before) {
			t.Errorf("%s as a value: %q, and the input is now %q", form.Name, got, form.Data)
		}
	}
}

// If this fails, a file in another encoding is misread, or people aren't told what to do about it.
func TestRefusedForms(t *testing.T) {
	for _, text := range []string{"a={{.a}}\n", "이름={{.a}}\n"} {
		for _, form := range saved.RefusedForms(text) {
			_, parsed := textfile.Decode("f", form.Data)
			_, template := textfile.DecodeTemplate("f", form.Data, false)
			_, exact := textfile.DecodeTemplate("f", form.Data, true)
			for _, err := range []error{parsed, template, exact} {
				if err == nil || !strings.HasSuffix(err.Error(), "Save the file as UTF-8") {
					t.Errorf("%q in %s: %v", text, form.Name, err)
				}
			}
		}
	}
}

// If this fails, render writes other bytes than its template has.
func TestTemplates(t *testing.T) {
	for _, c := range []struct{ data, want, exact string }{
		{"\ufeff{{.a}}\r\n", "{{.a}}\n", "\ufeff{{.a}}\r\n"},
		{"\xff\xfea\x00\r\x00\n\x00", "a\n", "a\r\n"},
		{"caf\xe9={{.a}}\r\n", "caf\xe9={{.a}}\r\n", "caf\xe9={{.a}}\r\n"},
		{"{{.a}}\x00{{.b}}\x00", "{{.a}}\x00{{.b}}\x00", "{{.a}}\x00{{.b}}\x00"},
	} {
		for exact, want := range map[bool]string{false: c.want, true: c.exact} {
			if got, err := textfile.DecodeTemplate("f", []byte(c.data), exact); err != nil || string(got) != want {
				t.Errorf("%q with exact=%v: %q, %v", c.data, exact, got, err)
			}
		}
	}
}

// If this fails, an image or a key in a directory is damaged on its way into the store.
func TestBinaryValuesStay(t *testing.T) {
	for _, data := range []string{
		"\x89PNG\r\n\x1a\n", "\x00\r\n", "\x08\x01\r\n", "a\x00b\x00", "\xff\xfe\x00\x01", "\xff\xfea", "\xff\xfea\x00\x01\x00",
		"\xfe\xff\x00a\xd8\x00\x00b", "\xff\xfea\x00\x00\xe0", "\ufeff\xff\r\n", "caf\xe9\r\n",
	} {
		if got, isText := textfile.DecodeValue([]byte(data)); isText || string(got) != data {
			t.Errorf("%q became %q", data, got)
		}
	}
}

// If this fails, people must guess why their file is refused.
func TestMistakes(t *testing.T) {
	for data, want := range map[string]string{
		"a\r\ncaf\xe9":                "f:2: is not UTF-8: it has the byte 0xE9",
		"\xff\xfea\x00\n\x00b":        "f:2: begins as UTF-16, but is cut off",
		"\xff\xfea\x00\r\x00\x3d\xd8": "f:2: begins as UTF-16, but is cut off",
	} {
		if _, err := textfile.Decode("f", []byte(data)); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%q: %v, want %s", data, err, want)
		}
	}
}

type endless struct{}

func (endless) Read(p []byte) (int, error) { return len(p), nil }

// If this fails, a stray file or an endless pipe fills the memory.
func TestLimit(t *testing.T) {
	path := filepath.Join(t.TempDir(), "dump")
	if err := errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, 1<<30)); err != nil {
		t.Fatal(err)
	}
	for _, arg := range []string{path, "-"} {
		name, _, err := textfile.ReadArg(arg, endless{}, 1<<20)
		if err == nil || !strings.HasPrefix(err.Error(), name+": is larger than 1 MiB") {
			t.Errorf("%s: %v", arg, err)
		}
	}
}

func FuzzDecodeText(f *testing.F) {
	for _, form := range saved.Forms("a: ü🙂\n") {
		f.Add(form.Data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		before := bytes.Clone(data)
		text, err := textfile.Decode("f", data)
		if err == nil && (!utf8.Valid(text) || bytes.ContainsRune(text, '\r') || bytes.HasPrefix(text, []byte("\ufeff"))) {
			t.Errorf("%q is not clean", text)
		}
		value, isText := textfile.DecodeValue(data)
		if !bytes.Equal(data, before) || isText && !bytes.Equal(value, text) || !isText && !bytes.Equal(value, data) {
			t.Errorf("%q became %q, and the value %q", before, data, value)
		}
	})
}
