package schema

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/fsm"
)

// chartSchema has the habits of the schemas in Helm charts.
const chartSchema = `{"$schema":"http://json-schema.org/draft-07/schema#","$id":"https://example.com/values.json","$ref":"#/definitions/values",
"definitions":{
	"labels":{"type":"object","additionalProperties":{"type":"string"}},
	"secret":{"type":"string"},
	"values":{"type":"object","additionalProperties":false,"properties":{
		"replicas":{"type":"integer"}, "mode":{"type":"integer","maximum":511}, "debug":{"type":"boolean"},
		"level":{"enum":["1","2"]}, "port":{"oneOf":[{"type":"string"},{"type":"integer"}]}, "script":{"type":"string"},
		"image":{"type":"object","required":["tag"],"properties":{"tag":{"type":"string","maxLength":4},"digest":{"type":["string","null"]}}},
		"labels":{"$ref":"#/definitions/labels"}, "free":{"type":"object"},
		"ingress":{"additionalProperties":false,"properties":{"example.com/tls":{"type":"boolean"},"example.com/key":{"writeOnly":true}}},
		"tls":{"anyOf":[{"type":"null"},{"type":"object","properties":{"days":{"type":"integer"}}}]},
		"users":{"type":"array","items":{"required":["name"],"properties":{"password":{"writeOnly":true}}}},
		"env":{"propertyNames":{"pattern":"^[A-Z]+$"}}, "selector":{"required":["example.com/zone"]},
		"vault":{"writeOnly":true}, "a token":{"$ref":"#/definitions/secret","writeOnly":true}},
		"if":{"required":["debug"],"properties":{"debug":{"const":true}}},"then":{"properties":{"replicas":{"maximum":1}}}}}}`

func stateWithChart(t *testing.T) *fsm.State {
	state := stateWith(t, map[string]string{"app/@tree": chartSchema, "broken": "{"})
	state, _ = state.Apply(fsm.Position{Index: 9, Term: 1}, &fsm.Command{Op: &fsm.Raise{Level: fsm.Level2}})
	return state
}

// If this fails, a file that matches its schema is refused after apply has turned it into keys, or the
// refusal names the wrong key.
func TestDocumentOfFile(t *testing.T) {
	checker, state := NewChecker(), stateWithChart(t)
	for file, want := range map[string]string{
		`{replicas: 3, debug: False, mode: 0644, level: "1", port: 80, script: '{"a": 1}'}`: "",
		`{image: {tag: "1.10", digest: null}, users: [{name: a}], labels: {}, tls: null}`:   "",
		`labels: {kubernetes.io/os: linux, a/b/c: "true", app: x, app/part: "1"}`:           "",
		`{free: {a: 1, a/b: 2, $$c: 3}, ingress: {example.com/tls: true}}`:                  "",
		`{tls: null, tls/days: 1, image: {}, image/tag: v1}`:                                "",
		`users: '[{"name": "a"}]'`:                     "",
		`selector: {example.com/zone: a}`:              "",
		`selector: {example.com/region: a}`:            "app/selector/example.com/zone is required",
		`env: {A: 1, b: 2, c: 3}`:                      "app/env/b is not allowed by the schema; app/env/c is not allowed by the schema",
		`port: [80]`:                                   "app/port must be of type string or integer",
		`tls: 1`:                                       "app/tls must be of type null or object",
		`replicas: many`:                               "app/replicas must be of type integer",
		`replicas: {a: 1}`:                             "app/replicas/ must be of type integer",
		`{replicas: 2, debug: true}`:                   "app/replicas is above the maximum of 1",
		`mode: 01000`:                                  "app/mode is above the maximum of 511",
		`image: {tag: 1.2345}`:                         "app/image/tag is longer than 4 characters",
		`image: {digest: x}`:                           "app/image/tag is required",
		`image: latest`:                                "app/image must be of type object",
		`imgae: {tag: a, digest: b}`:                   "app/imgae/digest is not allowed by the schema; app/imgae/tag is not allowed by the schema",
		`tls: {days: soon}`:                            "app/tls/days must be of type integer",
		`users: [{name: a}, {nmae: b}]`:                `app/users/1 is missing "name"`,
		`ingress: {example.com/tls: 3}`:                "app/ingress/example.com/tls must be of type boolean",
		`free: {$value: '{', $type: application/json}`: "app/free is not JSON: it is cut off: the JSON ends before all its quotes and brackets are closed; app/free must be of type object",
	} {
		values, err := tree.Parse("values.yaml", tree.YAML, []byte(file))
		if err != nil {
			t.Fatal(err)
		}
		txn := &fsm.Txn{}
		for key, v := range values {
			txn.Ops = append(txn.Ops, &fsm.Put{Key: "app/" + key, Value: v.Data, ContentType: v.ContentType})
		}
		var got []string
		for refusal := range checker.Refusals(t.Context(), state, txn) {
			if len(refusal.Violations) == 0 {
				t.Fatal(refusal)
			}
			for _, v := range refusal.Violations {
				got = append(got, v.Key+v.At+" "+v.Message)
			}
		}
		if diff := cmp.Diff(want, strings.Join(got, "; ")); diff != "" {
			t.Errorf("%s: %s", file, diff)
		}
	}
}

// If this fails, a plan shows a secret, or hides what a reviewer must see.
func TestWriteOnly(t *testing.T) {
	masked := []string{"app/vault", "app/vault/a/b", "app/users", "app/a token", "app/ingress/example.com/key", "broken/x"}
	shown := []string{"app/replicas", "app/ingress/example.com/tls", "app/labels/a/b", "app/unknown/x", "other"}
	got, err := NewChecker().WriteOnly(t.Context(), stateWithChart(t), slices.Concat(shown, masked))
	want := map[string]bool{}
	for _, key := range masked {
		want[key] = true
	}
	if diff := cmp.Diff(want, got); diff != "" || err != nil {
		t.Error(diff, err)
	}
}
