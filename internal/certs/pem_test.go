package certs_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/internal/certs"
	"github.com/fencekv/fencekv/internal/text/textfile/saved"
)

// If this fails, a certificate from Windows is refused, or one of a bundle is silently not trusted.
func TestReadPEM(t *testing.T) {
	const block = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"
	path := filepath.Join(t.TempDir(), "ca.pem")
	read := func(data string) (string, error) {
		if err := os.WriteFile(path, []byte(data), 0o600); err != nil {
			t.Fatal(err)
		}
		text, err := certs.ReadPEM(path)
		return string(text), err
	}
	for _, form := range saved.Forms(block + "\ufeff" + block) {
		if got, err := read(string(form.Data)); err != nil || got != block+block {
			t.Errorf("%s: %q, %v", form.Name, got, err)
		}
	}
	for _, form := range saved.RefusedForms(block) {
		if _, err := read(string(form.Data)); err == nil || !strings.HasSuffix(err.Error(), "Save the file as UTF-8") {
			t.Errorf("%s: %v", form.Name, err)
		}
	}
	for _, comment := range []string{"Autorit\xe9\n", "\x00\n", "# -----BEGIN CERTIFICATE-----\n"} {
		if _, err := read(comment + block); err != nil {
			t.Errorf("after %q: %v", comment, err)
		}
	}
	for _, second := range []string{block[:40], block[:30] + "\n" + block, "  " + block, strings.Replace(block, "AAAA", "A?AA", 1), strings.TrimSpace(block) + block} {
		if _, err := read(block + second); err == nil || !strings.Contains(err.Error(), ": this PEM block is cut off") {
			t.Errorf("%q: %v", second, err)
		}
	}
}
