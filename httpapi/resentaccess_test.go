package httpapi_test

import (
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, a caller who has lost its right between two copies of a transaction hears that the
// transaction was not applied. Or the response names another key than the caller's.
func TestResentTxnAfterLostRight(t *testing.T) {
	const key = "app/bill/x Nothing was stored./k"
	for name, unchanged := range map[string]string{"plain": "", "with a tree": `,"unchanged":[{"prefix":"app/bill/in/","since":0}]`} {
		t.Run(name, func(t *testing.T) {
			g := newGuarded(t)
			g.node.do(t, &fsm.Raise{Level: fsm.Level2})
			txn := `{"resource":"app/bill/","ops":[{"op":"put","key":"` + key + `","value":"v"}]` + unchanged + `}`
			g.as("bill", "POST", wire.RouteTxn, txn, "Request-Id: first").is(200, wire.Applied)
			g.change(&fsm.ChangeAccess{Principals: []fsm.Principal{{Name: "bill", Grants: []fsm.Grant{{Prefix: "other/", Rights: fsm.RightRead}}}}})

			r, w := httptest.NewRequest("POST", "http://localhost"+wire.RouteTxn, strings.NewReader(txn)), httptest.NewRecorder()
			r.Header.Set("Authorization", "Bearer "+g.secrets["bill"].Text)
			r.Header.Set(wire.HeaderRequestID, "first")
			r.Header.Set("Via", "1.1 proxy")
			g.handler.ServeHTTP(w, r)
			a := &answer{t: t, what: "the resend", status: w.Code, header: w.Header(), body: w.Body.String()}
			if p := a.is(403, wire.Unknown).problem(); !strings.Contains(p.Detail, "x Nothing was stored./") {
				t.Errorf("the detail is %q", p.Detail)
			}
		})
	}
}
