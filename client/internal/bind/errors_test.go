package bind

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
)

// If this fails, a password of digits ends up in a log, or a program can't match the error.
func TestErrorQuotesNoNumber(t *testing.T) {
	for _, number := range []string{"73519", "73519.5", "-73519"} {
		_, err := Decode([]byte(`{"PIN":`+number+`}`), new(struct{ PIN uint8 }), nil)
		wrong, ok := errors.AsType[*json.UnmarshalTypeError](err)
		if !ok || wrong.Field != "PIN" || strings.Contains(err.Error(), "73519") {
			t.Errorf("%s: got %v", number, err)
		}
	}
}
