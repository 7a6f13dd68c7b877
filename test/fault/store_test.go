//go:build linux

package fault

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// store is what the workers need from a store. The histories are the same for every protocol that
// implements it.
type store interface {
	// do sends a call once, to one of the nodes, and returns its answer.
	do(ctx context.Context, node int, c *call) answer
	// name says which kind of connection it uses.
	name() string
}

// operation is what a call asks for.
type operation string

// The operations.
const (
	opPut     operation = "put"
	opDelete  operation = "delete"
	opTxn     operation = "txn"
	opGet     operation = "get"
	opList    operation = "list"
	opLocks   operation = "list locks"
	opAcquire operation = "acquire"
	opRenew   operation = "renew"
	opRelease operation = "release"
	opTouch   operation = "touch"
	opRevoke  operation = "revoke"
	opRequire operation = "require"
	opSeal    operation = "seal"
	opLookUp  operation = "look up"
	opBackup  operation = "backup"
	opRestore operation = "restore"
	opEnd     operation = "end" // of a history; never sent
)

// sent are the operations of workers.
var sent = []operation{
	opPut, opDelete, opTxn, opGet, opList, opLocks, opAcquire, opRenew, opRelease, opTouch, opRevoke, opRequire, opSeal, opLookUp,
}

// reads reports whether the operation changes nothing.
func (o operation) reads() bool { return o == opGet || o == opList || o == opLocks || o == opLookUp }

// call is one request, sent once. A resend is another call with the same ID.
type call struct {
	Op     operation `json:"op"`
	Scope  string    `json:"scope"` // of ID: the key, or the resource of the lock or transaction
	ID     string    `json:"id,omitempty"`
	Base   uint64    `json:"base,omitempty"`
	Token  uint64    `json:"token,omitempty"` // for renew and release it is not sent, and only names the lock
	Writes []write   `json:"writes,omitempty"`

	TTLMs  int64  `json:"ttlMs,omitempty"`
	WaitMs int64  `json:"waitMs,omitempty"`
	Fence  string `json:"fence,omitempty"` // issue or write
	Lease  string `json:"lease,omitempty"`
}

// write is the change of one key. A put and a delete have one, a transaction has several.
type write struct {
	Key    string  `json:"key"`
	Value  string  `json:"value,omitempty"`
	Delete bool    `json:"delete,omitempty"`
	If     *uint64 `json:"if,omitempty"` // the revision that the key must have; 0 if it must not exist
}

// answer is what the caller learns.
type answer struct {
	Fate     fate     `json:"fate"`
	Code     string   `json:"code,omitempty"`     // why it was refused; for seal and look up, the state of the request
	Revision uint64   `json:"revision,omitempty"` // of the change; of the store for reads and most refusals
	Of       uint64   `json:"of,omitempty"`       // revision of the request that the answer is about
	Versions []uint64 `json:"versions,omitempty"` // of the keys that were written
	Token    uint64   `json:"token,omitempty"`    // of the lock
	Lease    string   `json:"lease,omitempty"`

	Keys  map[string]value  `json:"keys,omitempty"`  // that were read, and exist
	Locks map[string]uint64 `json:"locks,omitempty"` // tokens of the locks that are held, by resource
}

// fate says what is known about the effect of one call.
type fate string

// The fates. A call without an effect because it never reached the store is not part of a history.
const (
	applied  fate = "applied"
	replayed fate = "replayed" // another copy took effect earlier
	refused  fate = "refused"
	unsent   fate = "unsent"
	unknown  fate = "unknown"
)

// overHTTP is a store that is reached over HTTP. Each node has one client.
type overHTTP []harness.Client

func (overHTTP) name() string { return "HTTP" }

func (s overHTTP) do(ctx context.Context, node int, c *call) answer {
	method, path, header, body := request(c)
	a, err := s[node%len(s)].Do(ctx, method, path, header, body)
	if err != nil {
		if failed, ok := errors.AsType[*net.OpError](err); ok && failed.Op == "dial" {
			return answer{Fate: unsent}
		}
		return answer{Fate: unknown}
	}
	return understand(c, a)
}

// request returns the HTTP request for a call.
func request(c *call) (method, path string, header harness.Header, body any) {
	header = harness.Header{}
	number := func(name string, value uint64) {
		if value != 0 {
			header[name] = wire.FormatNumber(value)
		}
	}
	at, query := wire.KeyPath(c.Scope), "?id="+url.QueryEscape(c.ID)
	switch c.Op {
	case opGet:
		return http.MethodGet, harness.KV(c.Scope), header, nil
	case opList:
		return http.MethodGet, "/v1/kv?values=true&prefix=" + url.QueryEscape(c.Scope), header, nil
	case opLocks:
		return http.MethodGet, "/v1/locks?prefix=" + url.QueryEscape(c.Scope), header, nil
	case opLookUp:
		return http.MethodGet, "/v1/requests/" + at + query, header, nil
	case opSeal:
		number("Request-Base", c.Base)
		return http.MethodPost, "/v1/seal/" + at + query, header, nil
	}
	if c.ID != "" {
		header["Request-Id"] = c.ID // with an Idempotency-Key, net/http would resend requests that have no body
	}
	number("Request-Base", c.Base)
	switch c.Op {
	case opAcquire:
		return http.MethodPost, "/v1/acquire/" + at, header, wire.Acquire{Holder: "worker", TTLMs: c.TTLMs, WaitMs: c.WaitMs, Fence: c.Fence}
	case opRenew:
		return http.MethodPost, "/v1/renew/" + at, header, wire.Renew{LeaseID: c.Lease}
	case opRelease:
		return http.MethodPost, "/v1/release/" + at, header, wire.Release{LeaseID: c.Lease}
	case opTouch, opRevoke, opRequire:
		number("Fence-Token", c.Token)
		return http.MethodPost, "/v1/" + string(c.Op) + "/" + at, header, nil
	case opTxn:
		return http.MethodPost, "/v1/txn", header, transaction(c)
	}
	number("Fence-Token", c.Token)
	w := c.Writes[0]
	if w.If != nil {
		header["If-Match"] = wire.FormatETag(*w.If)
	}
	if w.Delete {
		return http.MethodDelete, harness.KV(w.Key), header, nil
	}
	return http.MethodPut, harness.KV(w.Key), header, w.Value
}

func transaction(c *call) wire.Txn {
	txn := wire.Txn{Resource: c.Scope}
	if c.Token != 0 {
		txn.Tokens = []uint64{c.Token}
	}
	for _, w := range c.Writes {
		op := wire.TxnOp{Op: wire.OpPut, Key: w.Key, IfRevision: w.If, Value: wire.Value{Value: &w.Value}}
		if w.Delete {
			op.Op, op.Value = wire.OpDelete, wire.Value{}
		}
		txn.Ops = append(txn.Ops, op)
	}
	return txn
}

// answered has the fields of all JSON answers that a history needs.
type answered struct {
	Revision      uint64           `json:"revision"`
	StoreRevision uint64           `json:"storeRevision"`
	Version       uint64           `json:"version"`
	Versions      []uint64         `json:"versions"`
	Token         uint64           `json:"token"`
	LeaseID       string           `json:"leaseId"`
	State         string           `json:"state"`
	Code          string           `json:"code"`
	Applied       *wire.AppliedAt  `json:"applied"`
	Keys          []wire.ListedKey `json:"keys"`
	Locks         []wire.Lock      `json:"locks"`
}

// list returns the answer to a list of keys or locks.
func (in *answered) list() answer {
	out := answer{Fate: applied, Revision: in.StoreRevision, Keys: map[string]value{}, Locks: map[string]uint64{}}
	for _, k := range in.Keys {
		data, _ := k.Bytes() // the model notices if it is missing
		out.Keys[k.Key] = value{string(data), k.Revision, k.Version}
	}
	for _, l := range in.Locks {
		out.Locks[l.Resource] = l.Token
	}
	return out
}

// neverRight are statuses that no fault excuses, because workers send valid requests and credentials.
var neverRight = []int{http.StatusBadRequest, http.StatusUnauthorized, http.StatusForbidden, http.StatusInternalServerError}

// understand returns what an HTTP answer says about a call.
func understand(c *call, a harness.Answer) answer {
	header := func(name string) uint64 {
		number, _ := wire.ParseNumber(strings.Trim(a.Header.Get(name), `"`))
		return number
	}
	if c.Op == opGet && a.Status == http.StatusOK {
		return answer{
			Fate: applied, Revision: header("Fence-Revision"),
			Keys: map[string]value{c.Scope: {string(a.Body), header("ETag"), header("Fence-Version")}},
		}
	}
	var in answered
	if err := json.Unmarshal(a.Body, &in); err != nil {
		return answer{Fate: unknown}
	}
	out := answer{Fate: fate(a.Outcome()), Revision: in.Revision, Token: in.Token, Lease: in.LeaseID, Versions: in.Versions}
	if in.Version != 0 {
		out.Versions = []uint64{in.Version}
	}
	reads := c.Op.reads()
	switch {
	case a.Status == http.StatusOK && (c.Op == opList || c.Op == opLocks):
		return in.list()
	case in.State == wire.RequestWaiting: // histories say nothing about queues
		return answer{Fate: unsent}
	case a.Status == http.StatusOK && (c.Op == opLookUp || c.Op == opSeal):
		out.Code, out.Of, out.Revision = in.State, in.Revision, 0
		if reads {
			out.Fate, out.Revision = applied, in.StoreRevision
		}
	case a.Status/100 == 2:
	case slices.Contains(neverRight, a.Status):
		return answer{Fate: refused, Code: in.Code} // the model has no such answer
	case reads && a.Status != http.StatusNotFound, out.Fate == "not_applied":
		return answer{Fate: unsent}
	case strings.Contains(string(a.Body), "This node changed nothing"): // it has noticed the proxy, which never resends
		return answer{Fate: unsent}
	case in.Code == string(wire.CodeOutcomeUnknown):
		return answer{Fate: unknown}
	case c.Op == opAcquire && in.Code == string(wire.CodeNotHolder): // it had the lock, and has lost it
		out.Fate, out.Code = unknown, in.Code
		if in.Applied != nil {
			out.Of = in.Applied.Revision
		}
	default: // the outcome can be unknown here, but then that is about earlier copies
		out.Fate, out.Code = refused, in.Code
		if in.Applied != nil {
			out.Of = in.Applied.Revision
		}
	}
	return out
}
