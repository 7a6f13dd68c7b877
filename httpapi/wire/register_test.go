package wire_test

import (
	"strings"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, a value makes an invalid key or one outside its prefix, or clients disagree on the key.
func TestRegisteredKey(t *testing.T) {
	for _, test := range []struct{ name, value, want string }{
		{"web/a", "any text", "web/a"},
		{"web/", "10.0.0.7:8080", "web/10.0.0.7:8080"},
		{"web/", "[::1]:80", "web/[::1]:80"},
		{"web/", strings.Repeat("a", 128), "web/" + strings.Repeat("a", 128)},
		{"web/", strings.Repeat("a", 129), "web/c12cb024a2e5551c"},
		{"web/", "", "web/e3b0c44298fc1c14"},
		{"web/", "..", "web/5ec1f7e700f37c3d"},
		{"web/", "a/b", "web/c14cddc033f64b9d"},
	} {
		if got := wire.RegisteredKey(test.name, []byte(test.value)); got != test.want {
			t.Errorf("%q with %q: %q, want %q", test.name, test.value, got, test.want)
		}
	}
}
