package frozen

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"testing"

	"github.com/fencekv/fencekv/test/kit/rawclient"
)

// Answers says what the release answered after it had opened a data directory or restored the
// backup. The keys are the names of those files.
type Answers map[string][]Exchange

// Exchange is a request, and those parts of its response that are the same in each run.
type Exchange struct {
	Method, Path string
	Secret       string           `json:",omitempty"`
	Header       rawclient.Header `json:",omitempty"`
	Body         []byte           `json:",omitempty"`

	Status int
	Value  []byte             `json:",omitempty"` // the whole body, if it is a stored value
	Fields map[string]any     `json:",omitempty"` // of a JSON body
	Least  map[string]float64 `json:",omitempty"` // fields that may be higher, such as new revisions
}

// Send sends the request.
func (e *Exchange) Send(t testing.TB, c rawclient.Client) rawclient.Answer {
	t.Helper()
	c.Secret = e.Secret
	a, err := c.Do(t.Context(), e.Method, e.Path, e.Header, string(e.Body))
	check(t, err)
	return a
}

// Check sends the request, and fails the test if the response lacks something that was recorded.
func (e *Exchange) Check(t testing.TB, c rawclient.Client) {
	t.Helper()
	a := e.Send(t, c)
	var fields map[string]any
	if a.Status != e.Status || e.Fields != nil && json.Unmarshal(a.Body, &fields) != nil {
		t.Errorf("%s %s: the release answered %d, this build %s", e.Method, e.Path, e.Status, a)
		return
	}
	want := maps.Clone(e.Fields)
	if want["applied"] != nil { // up to 0.11.0, a refused resend said not_applied although its write was stored
		want["outcome"] = "applied"
	}
	found := Differences("", want, fields)
	if e.Fields == nil && !bytes.Equal(e.Value, a.Body) {
		found = append(found, fmt.Sprintf("the value was %q and is %q", e.Value, a.Body))
	}
	for name, least := range e.Least {
		if number, _ := fields[name].(float64); number < least {
			found = append(found, fmt.Sprintf(".%s fell from %.0f to %.0f", name, least, number))
		}
	}
	for _, difference := range found {
		t.Errorf("%s %s: %s", e.Method, e.Path, difference)
	}
}

// retired has the fields that responses no longer have, each with the constant that releases sent in it. They
// showed no stored data.
var retired = map[string]any{"externalTokens": false, "issuer": "internal", "oldest": 1.0}

// Differences compares two decoded JSON values. Objects in now may have more fields than in was.
func Differences(path string, was, now any) (found []string) {
	switch was := was.(type) {
	case map[string]any:
		now, _ := now.(map[string]any)
		for _, name := range slices.Sorted(maps.Keys(was)) {
			if constant, isRetired := retired[name]; isRetired && was[name] == constant {
				continue
			}
			found = append(found, Differences(path+"."+name, was[name], now[name])...)
		}
		return found
	case []any:
		if now, ok := now.([]any); ok && len(now) == len(was) {
			for i := range was {
				found = append(found, Differences(fmt.Sprintf("%s[%d]", path, i), was[i], now[i])...)
			}
			return found
		}
	}
	if reflect.DeepEqual(was, now) {
		return nil
	}
	wasText, _ := json.Marshal(was) // both were decoded from JSON
	nowText, _ := json.Marshal(now)
	return []string{fmt.Sprintf("%s was %s and is %s", path, wasText, nowText)}
}
