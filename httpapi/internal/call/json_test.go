package call

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, a request that an earlier release accepts is refused, or means something else.
func TestDecodeJSONAccepts(t *testing.T) {
	want := wire.Txn{Resource: "\U0001F600", Ops: []wire.TxnOp{{Op: "put", Key: `\ud800`}}}
	for _, body := range []string{
		`{"resource":"\ud83d\ude00","ops":[{"op":"put","key":"\\ud800"}]}`,
		`{"Resource":"\ud83d\ude00","OPS":[{"oP":"put","\u212aey":"\\ud800"}]}`,
		` {"resource":"\ud83d\ude00","tokens":null,"ops":[{"op":"put","key":"\\ud800","value":null}]}` + "\r\n",
	} {
		var got wire.Txn
		if err := DecodeJSON([]byte(body), &got); err != nil {
			t.Errorf("%s: %v", body, err)
		} else if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s: %s", body, diff)
		}
	}
}

// If this fails, a doubtful request is accepted, or its sender can't find the mistake.
func TestDecodeJSONNamesCauseAndPlace(t *testing.T) {
	for _, c := range []struct{ body, want string }{
		{``, "body is not JSON: it is empty"},
		{`null`, "body must be a JSON object"},
		{`{"ops":[`, "body is not JSON: it is cut off: the JSON ends before all its quotes and brackets are closed"},
		{"{}\n {}", "body has something after the JSON object (line 2, column 2)"},
		{"\ufeff{}", "body is not JSON: it has a byte order mark (U+FEFF), which JSON does not allow here (line 1, column 1)"},
		{"\xff\xfe{\x00}\x00", "body is not valid Unicode (line 1, column 1)"},
		{"{\"resource\":\"\xe4\"}", "body is not valid Unicode (line 1, column 14)"},
		{`{"resource":"\ud800"}`, "body is not valid Unicode (line 1, column 14)"},
		{`{"ops":[],}`, "body is not JSON: it has a comma before a closing bracket (line 1, column 10)"},
		{"{\n// why\n}", "body is not JSON: it has a comment, which standard JSON does not allow (line 2, column 1)"},
		{`{"ops":[],"ops":[]}`, "ops appears twice"},
		{`{"ops":[{"key":"a","KEY":"b"}]}`, "KEY appears twice"},
		{`{"ops":[{"IfRevision":null}]}`, "IfRevision must not be null. Send a value, or leave the condition out"},
		{`{"ops":[{"if_revision":1}]}`, `body can't be read: json: unknown field "if_revision"`},
		{`{"ops":` + strings.Repeat("[", 20_000), "body nests deeper than 8 levels"},
		{`{"ops":[{"value":1}]}`, "ops.Value.value must not be a JSON number. Replace it with a string"},
		{`{"tokens":[18446744073709551616]}`, "tokens must not be this JSON number. " +
			"Replace it with an integer: at most 15 digits, without quotes, a sign or a decimal point"},
	} {
		if got := refusalOf(t, c.body, new(wire.Txn)).Detail; got != c.want {
			t.Errorf("%.60q:\n got %s\nwant %s", c.body, got, c.want)
		}
	}
}

// If this fails, a password gets into a response, and from there into logs.
func TestDecodeJSONQuotesNoValue(t *testing.T) {
	const secret = "7351"
	for _, c := range []struct {
		body string
		into any
	}{
		{`{"resource":"\uZ7351"}`, new(wire.Txn)},
		{`{"resource":"\ud800\u7351"}`, new(wire.Txn)},
		{`{"resource":"a","7351"}`, new(wire.Txn)},
		{`{"resource":7351}`, new(wire.Txn)},
		{`{"tokens":["7351"]}`, new(wire.Txn)},
		{`{"tokens":[7351.5]}`, new(wire.Txn)},
		{`{"ops":[{"valueBase64":"7351*"}]}`, new(wire.Txn)},
		{`{"trial":{"quotas":{"7351":{"keys":true}}}}`, new(wire.Txn)},
		{`{"credentials":[{"expires":"7351"}]}`, new(wire.AccessChange)},
	} {
		refusal := refusalOf(t, c.body, c.into)
		if shown := fmt.Sprintf("%+v", *refusal); strings.Contains(shown, secret) {
			t.Errorf("%s: %s", c.body, refusal.Detail)
		}
	}
}

func refusalOf(t *testing.T, body string, into any) *problem.Problem {
	t.Helper()
	err := DecodeJSON([]byte(body), into)
	if err == nil {
		t.Fatalf("%.60q is accepted", body)
	}
	return problem.Of(err)
}
