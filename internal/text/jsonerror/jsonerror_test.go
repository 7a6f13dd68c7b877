package jsonerror

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"
)

// If this fails, a message points at the wrong place, or quotes a password.
func TestSyntax(t *testing.T) {
	for text, want := range map[string]string{
		``:                             "0: unexpected end of JSON input",
		`{"a":[1,"x`:                   "10: unexpected end of JSON input",
		`[1,,]`:                        "3: invalid character ',' looking for beginning of value",
		`{a:1}`:                        "1: invalid character looking for beginning of object key string",
		`{"a" 1}`:                      "5: invalid character after object key",
		`{"a":1 "b":2}`:                `7: invalid character '"' after object key:value pair`,
		`[01]`:                         "2: invalid character after array element",
		`{} x`:                         "3: invalid character after top-level value",
		`[trust]`:                      "4: invalid character in literal",
		"\"a\nb\"":                     "2: invalid character in string literal",
		`"hunter\,2"`:                  "7: invalid character in string escape code",
		`"\uabsecret"`:                 "1: invalid character in string escape code",
		`-x`:                           "1: invalid character in numeric literal",
		`1.x`:                          "2: invalid character in numeric literal",
		`1e+x`:                         "3: invalid character in numeric literal",
		strings.Repeat("[", 1_000_000): "10000: nested too deeply",
	} {
		mistake := FindSyntax([]byte(text))
		if got := fmt.Sprintf("%d: %v", mistake.Offset, mistake); got != want {
			t.Errorf("%.40s: got %s, want %s", text, got, want)
		}
	}
}

// If this fails, a message blames a part of the text that is right.
func FuzzMistakeFollowsValidStart(f *testing.F) {
	const all = ` {"a": [0, -1.5e+3, 2E7, true, false, null, {}, [ ]], "\"\\\/\b\f\n\r\t\u00eF ü": {"b": "c"}, "a": "\ud800"} `
	for end := range len(all) + 1 {
		f.Add([]byte(all[:end]))
		f.Add([]byte(all[:end] + "?" + all[end:]))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		mistake := FindSyntax(text)
		if valid := mistake == nil; valid != json.Valid(text) {
			t.Fatalf("%q: valid is %t, with %v", text, valid, mistake)
		}
		if mistake == nil {
			return
		}
		if earlier := FindSyntax(text[:mistake.Offset]); earlier != nil && earlier.Place != AtEnd {
			t.Errorf("%q: %v comes before %v", text, earlier, mistake)
		}
	})
}

type Content struct {
	Text  *string `json:"text"`
	Bytes []byte  `json:"bytes,omitempty"`
}

type request struct {
	TTL   int64 `json:"ttlMs"`
	Items []struct {
		Content
		Count json.Number
	} `json:"items"`
	Limits map[string]struct{ Most uint8 } `json:"limits"`
	Since  *time.Time                      `json:"since"`
	Hidden string                          `json:"-"`
}

// If this fails, the field of a refusal depends on the Go that built the node, or its text quotes a value.
func TestUnmarshalKnown(t *testing.T) {
	for text, want := range map[string]string{
		`{"ttlMs":1,"items":[{"text":null}]} `:      "<nil>",
		`{} {}`:                                     "invalid character '{' after top-level value",
		`[]`:                                        "there is an unexpected array",
		`{"TTLMS":"1"}`:                             "ttlMs is an unexpected string",
		`{"items":[{},{"text":1234}]}`:              "items.Content.text is an unexpected number",
		`{"items":[true]}`:                          "items is an unexpected bool",
		`{"items":[{"count":"secret"}]}`:            "items.Count is an unexpected string",
		`{"items":[{"bytes":"YQ*"}]}`:               "items.Content.bytes has illegal base64 data at input byte 2",
		`{"limits":{"se.cret":{"most":256}}}`:       "limits.Most is an unexpected number",
		`{ "other" : {"ttlMs":[]} , "ttlMs" : {} }`: `json: unknown field "other"`,
		`{ "ttlMs" : {"other":[]} , "other" : {} }`: "ttlMs is an unexpected object",
		`{"hidden":""}`:                             `json: unknown field "hidden"`,
		`{"since":1}`:                               "since must be a time, such as 2026-07-01T22:00:00Z",
		`{"since":"secret"}`:                        "since must be a time, such as 2026-07-01T22:00:00Z",
		`{"ttl_ms":1}`:                              `json: unknown field "ttl_ms"`,
		`{"items":[{"text":"se","cret":"}]}`:        "unexpected end of JSON input",
	} {
		if got := fmt.Sprint(UnmarshalKnown([]byte(text), new(request))); got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

// If this fails, a program that looks for the error of encoding/json in ours no longer finds it.
func TestUnmarshalKeepsTheCause(t *testing.T) {
	err := Unmarshal([]byte(`{"other":1,"ttlMs":1.5}`), new(request))
	want := TypeError{Field: "ttlMs", Kind: "number", Want: reflect.TypeFor[int64]()}
	if own, found := errors.AsType[*TypeError](err); !found || *own != want {
		t.Errorf("got %#v, want %#v", own, want)
	}
	if _, found := errors.AsType[*json.UnmarshalTypeError](err); !found {
		t.Errorf("%v has no *json.UnmarshalTypeError", err)
	}
}
