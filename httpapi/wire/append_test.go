package wire

import (
	"strings"
	"testing"
)

// If this fails, programs that build responses with AppendJSON get other bytes than a node sends.
func TestAppendJSON(t *testing.T) {
	const name = "<a&b>"
	for _, body := range []interface{ AppendJSON([]byte) []byte }{
		&Written{Key: name}, &Granted{Resource: name}, &Renewed{Resource: name}, &Changed{Resource: name},
	} {
		got := string(body.AppendJSON([]byte("before")))
		if !strings.HasPrefix(got, `before{"`) || !strings.Contains(got, `":"`+name+`",`) || !strings.HasSuffix(got, "}") {
			t.Errorf("%T gives %q", body, got)
		}
	}
}
