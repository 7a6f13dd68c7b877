package httpapi_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/httpapi/wire/link"
)

// refusalCodes returns the codes of the refusals in the evidence.
func (s *site) refusalCodes() (codes []fsm.Code) {
	for e := range s.node.state.Events(0) {
		if e.Decision.Outcome == fsm.OutcomeRefused {
			codes = append(codes, e.Decision.Code)
		}
	}
	return codes
}

// If this fails, a worker that has lost its lock is told to mend its value, and the evidence does not
// have its late write.
func TestTokenBeforeSchema(t *testing.T) {
	for name, write := range map[string]func(s *site, key string, token uint64) *answer{
		"put": func(s *site, key string, token uint64) *answer {
			if token == 0 {
				return s.do("PUT", "/v1/kv/"+key, "text")
			}
			return s.do("PUT", "/v1/kv/"+key, "text", fmt.Sprint(wire.HeaderToken, ": ", token))
		},
		"transaction": func(s *site, key string, token uint64) *answer {
			tokens := strings.TrimPrefix(fmt.Sprint(token), "0")
			return s.do("POST", "/v1/txn", fmt.Sprintf(`{"resource":"r","tokens":[%s],"ops":[
				{"op":"put","key":"free","value":"1"},{"op":"put","key":%q,"value":"text"}]}`, tokens, key))
		},
		"link": func(s *site, key string, token uint64) *answer {
			l, _ := s.upgrade()
			return l.answer(l.call(link.Call{Op: link.Put, Key: key, Value: []byte("text"), RequestID: "id", Token: token, HasToken: token != 0}))
		},
	} {
		for key, broken := range map[string]wire.Code{"app/n": wire.CodeSchemaViolation, "_schema/other": wire.CodeSchemaInvalid} {
			t.Run(name+" "+key, func(t *testing.T) {
				s := newSite(t)
				s.do("PUT", "/v1/kv/_schema/app", `{"type":"integer"}`).is(201, wire.Applied)
				late := s.acquire(key, "slow").Token
				s.node.pass(time.Minute)
				current := s.acquire(key, "next").Token

				write(s, key, late).is(409, wire.Refused).fails(wire.CodeStaleOwner)
				write(s, key, 0).fails(wire.CodeTokenRequired)
				write(s, key, current).is(422, wire.NotApplied).fails(broken)
				equal(t, "evidence", []fsm.Code{fsm.StaleOwner, fsm.TokenRequired}, s.refusalCodes())
				equal(t, "keys", []string{"_schema/app"}, s.keysUnder(""))
			})
		}
	}
}

// If this fails, a caller is told that its write was not applied, although an earlier copy was.
func TestResendAfterSchemaChange(t *testing.T) {
	s := newSite(t)
	token := fmt.Sprint(wire.HeaderToken, ": ", s.acquire("app/", "worker").Token)
	numbered := func() *answer { return s.do("PUT", "/v1/kv/app/a", "text", token, wire.HeaderSequence+": 1") }
	named := func(headers ...string) *answer {
		return s.do("PUT", "/v1/kv/app/b", "text", append(headers, "Idempotency-Key: once")...)
	}
	base := fmt.Sprint(wire.HeaderRequestBase, ": ", s.node.state.Revision())
	numbered().is(201, wire.Applied)
	named(token, base).is(201, wire.Applied)
	s.do("PUT", "/v1/kv/_schema/app", `{"type":"integer"}`).is(201, wire.Applied)
	numbered().is(201, wire.Replayed)
	named(token, base).is(201, wire.Replayed)

	// The record is dropped just before the resend is decided. Then it is a new write.
	s.node.beforeNext(func() { s.node.pass(time.Hour) })
	named(token).is(422, wire.NotApplied).fails(wire.CodeSchemaViolation)
	equal(t, "version", 1, s.node.state.Entry("app/b").Now.Version)
	equal(t, "outcome", wire.Unknown, named(token, base).fails(wire.CodeRequestExpired).Outcome)
}

// If this fails, a dry run names a broken value first, or only those, although the lock is lost.
func TestDryRunNamesTokenFirst(t *testing.T) {
	s := newSite(t)
	s.do("PUT", "/v1/kv/_schema/app", `{"type":"integer"}`).is(201, wire.Applied)
	late := s.acquire("app/", "slow").Token
	s.node.pass(time.Minute)
	s.acquire("app/", "next")
	for puts, want := range map[int]int{1: 2, 150: 100} {
		txn := fmt.Sprintf(`{"resource":"app/","tokens":[%d],"ops":[`, late)
		for i := range puts {
			txn += fmt.Sprintf(`{"op":"put","key":"app/%d","value":"text"},`, i)
		}
		refusals := decode[wire.Refusals](s.do("POST", "/v1/txn?dry-run", strings.TrimSuffix(txn, ",")+"]}")).Refusals
		equal(t, "refusals", want, len(refusals))
		equal(t, "the first", wire.CodeStaleOwner, refusals[0].Code)
		equal(t, "the last", wire.CodeSchemaViolation, refusals[len(refusals)-1].Code)
	}
	equal(t, "evidence", nil, s.refusalCodes())
}
