package client

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
)

// If this fails, the error for a broken response quotes a part of it, which may be a value.
func TestBrokenResponseIsNotQuoted(t *testing.T) {
	body := []byte(`{"revision":73519.5}`)
	_, ofCall := decodeAnswer[Event](&Answer{Body: body})
	for _, err := range []error{ofCall, new(watch).handleLine(body)} {
		if _, ok := errors.AsType[*json.UnmarshalTypeError](err); !ok || strings.Contains(err.Error(), "73519") {
			t.Errorf("got %v", err)
		}
	}
}
