package link_test

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/httpapi/wire/link"
)

// If this fails, the format has changed. It needs a new link.Protocol, and README.md is wrong.
func TestBytes(t *testing.T) {
	call := link.Call{
		Key: "k", Stale: true, RequestID: "r", HasBase: true, Base: 300, HasToken: true, Token: 7, Sequence: 8, If: link.IfRevision, Revision: 9,
		Reason: "w", ContentType: "t", Value: []byte("v"), TTLMs: 10, IfToken: 11, Holder: "h", Fence: "f", LeaseID: "l",
	}
	result := link.Result{
		Continuity: true, Revision: 1, Version: 2, Token: 3, MaxToken: 4, ClockMs: 5, WallMs: 6, TTLMs: 7, RemainingMs: 8,
		Holder: "h", LeaseID: "l", Fence: "f", ValueRevision: 9, AgeMs: 10, ContentType: "t", Value: []byte("v"),
	}
	header := http.Header{"A": {"b"}}
	got := []string{fmt.Sprintf("%x %x %x",
		link.Frame{Kind: link.KindNode, ID: 2, Payload: (&link.Node{Name: "n", Leader: "l"}).Append(nil)}.Append(nil),
		(&link.Request{Method: "M", Target: "/", Length: 3, Header: header}).Append(nil), (&link.Response{Status: 200, Header: header}).Append(nil),
	)}
	for call.Op = range link.Ops {
		got = append(got, fmt.Sprintf("%x %x", call.Append(nil), result.Append(nil, call.Op)))
	}
	want := []string{
		"0c00000400000002016e016c 014d012f0301410162 c80101410162",
		"00016b01 01020304090a017476",
		"01016b017201ac0201070801090177017476 01020304020506",
		"02016b017201ac0201070801090177 01020304020506",
		"03016b017201ac020a0b01680166 0102030402050607080168016c0166",
		"04016b017201ac02016c 0102030402050607080168",
		"05016b017201ac02016c 01020304020506",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

// If this fails, bytes from the network can crash a program, or the two ends read a payload differently.
func FuzzPayloads(f *testing.F) {
	for op := range link.Ops {
		f.Add((&link.Call{Op: op, Key: "k", RequestID: "r", HasToken: true, Token: 7, Sequence: 8, TTLMs: 9, Holder: "h"}).Append(nil))
		f.Add((&link.Result{Revision: 1, Version: 2, Token: 3, TTLMs: 4, RemainingMs: 5, Holder: "h"}).Append(nil, op))
	}
	f.Add((&link.Request{Method: "GET", Target: "/", Header: http.Header{"A": {"b"}}}).Append(nil))
	f.Fuzz(func(t *testing.T, payload []byte) {
		roundTrip(t, payload, (*link.Call).Parse, (*link.Call).Append)
		roundTrip(t, payload, (*link.Request).Parse, (*link.Request).Append)
		roundTrip(t, payload, (*link.Response).Parse, (*link.Response).Append)
		roundTrip(t, payload, (*link.Node).Parse, (*link.Node).Append)
		for op := range link.Ops {
			roundTrip(t, payload,
				func(r *link.Result, b []byte) error { return r.Parse(b, op) },
				func(r *link.Result, b []byte) []byte { return r.Append(b, op) })
		}
	})
}

func roundTrip[T any](t *testing.T, payload []byte, parse func(*T, []byte) error, write func(*T, []byte) []byte) {
	var first, second T
	if parse(&first, payload) != nil {
		return
	}
	err := parse(&second, write(&first, nil))
	if diff := cmp.Diff(first, second); err != nil || diff != "" {
		t.Errorf("%T: %v\n%s", first, err, diff)
	}
}
