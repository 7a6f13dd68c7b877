package contract

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// order asks an adapter to make a call. doc.go describes it, and the next two types.
type order struct {
	Call      string   `json:"call"`
	Endpoints []string `json:"endpoints"`
	IdleMs    float64  `json:"idleMs"`
	RequestID string   `json:"requestId"`
	WaitMs    float64  `json:"waitMs"`
	GraceMs   float64  `json:"graceMs"`
	Watches   int      `json:"watches"`
	ForMs     float64  `json:"forMs"`

	WithinMs   float64 `json:"withinMs"`
	StoppingMs float64 `json:"stoppingMs"`

	Seed uint32 `json:"seed"` // of a new client's jitter
}

// event is a connection, a request, a health check or a verdict.
type event struct {
	AtMs                              float64
	Connect                           string
	Check                             bool
	Method, URL, Body                 string
	Headers                           map[string]string
	Outcome, Code, RequestID, Message string

	connects bool // it is the first request of a connection, see playedCluster
}

type reply struct {
	AfterMs float64           `json:"afterMs"`
	Fault   string            `json:"fault"`
	Status  int               `json:"status"`
	Headers map[string]string `json:"headers"`
	Body    string            `json:"body"`
}

// adapter makes a call, asks network about each connection and request, and returns the verdict.
type adapter func(o order, network func(event) reply) event

const (
	timeoutMs      = 10_000
	longestPauseMs = 3000 // with its jitter
	holdTTLMs      = 6000
	holdMs         = 5900
	roundingMs     = 2
	endpointPrefix = "http://127.0.0.1:" // and the number of the node. Nothing connects there
)

var requestLines = map[string]string{
	"get": "GET /v1/kv/k", "put": "PUT /v1/kv/k", "txn": "POST /v1/txn", "watch": "GET /v1/watch",
	"acquire": "POST /v1/acquire/k", "release": "POST /v1/release/k", "seal": "POST /v1/seal/k", "renew": "POST /v1/renew/k",
}

// judge plays the network of one case, and reports where the client leaves it.
type judge struct {
	t        *testing.T
	id, base string // of the last write

	// Of the current call:
	call
	done       int     // tries
	began, end float64 // when the call began, and its last try ended
}

func runCase(t *testing.T, c testCase, client adapter) {
	j := &judge{t: t}
	endpoints := endpointsOf(c.nodes)
	for _, next := range c.calls {
		j.call, j.done, j.began = next, 0, math.NaN()
		o := order{next.kind, endpoints, next.options.number("idle"), next.options["id"], next.options.number("wait"), cmp.Or(next.options.number("grace"), holdTTLMs/10), int(next.options.number("watches")), 0, 0, 0, 0}
		if verdict := client(o, j.respond); !t.Failed() {
			j.checkVerdict(verdict)
		}
		if endpoints = nil; t.Failed() {
			return
		}
	}
}

func endpointsOf(nodes int) (endpoints []string) {
	for n := range nodes {
		endpoints = append(endpoints, endpointPrefix+strconv.Itoa(n+1))
	}
	return endpoints
}

func (j *judge) respond(e event) reply {
	if math.IsNaN(j.began) {
		j.began, j.end = e.AtMs, e.AtMs
	}
	want := j.tries[min(j.done, len(j.tries)-1)]
	isOver := j.done >= len(j.tries) && !j.repeats
	to, _ := url.Parse(cmp.Or(e.Connect, e.URL)) // the client has parsed it
	switch {
	case e.Connect != "" && (want.request != "-" || isOver || j.t.Failed()):
		return reply{}
	case to.Path == wire.RouteStatus || to.Path == "/v1/access/whoami":
		return play(try{response: "ok"}, e.AtMs, 0)
	case to.Query().Get("prefix") == "idle":
		return play(try{response: "silence"}, e.AtMs, 0)
	case j.t.Failed():
	case isOver || j.done > 100:
		j.t.Errorf("got a needless try after %.0f ms: %s %s", e.AtMs-j.end, e.Method, e.URL)
	case j.done < len(j.tries):
		j.checkTiming(want, e, "n"+to.Port())
		fallthrough
	default:
		if e.Connect == "" {
			j.checkRequest(want, e, to)
		}
	}
	if j.t.Failed() { // end the call
		return play(try{response: string(wire.CodeRequestMismatch)}, e.AtMs, 0)
	}
	j.done, j.end = j.done+1, e.AtMs+want.options.number("takes")
	if j.kind == "hold" {
		return play(want, j.end, holdTTLMs)
	}
	return play(want, j.end, 3_600_000)
}

func (j *judge) checkTiming(want try, e event, node string) {
	text, jitters := strings.CutPrefix(want.pause, "~")
	got := e.AtMs - j.end
	if after, absolute := strings.CutPrefix(text, "@"); absolute {
		text, got = after, e.AtMs-j.began
	}
	pause, err := strconv.ParseFloat(text, 64)
	leeway := float64(roundingMs)
	if jitters {
		leeway += pause / 2
	}
	if text != "*" && (err != nil || math.Abs(got-pause) > leeway) || node != want.node {
		j.t.Errorf("try %d went to %s after %.0f ms, want: %s", j.done+1, node, got, want.line)
	}
}

func (j *judge) checkRequest(want try, e event, to *url.URL) {
	fail := func(format string, args ...any) {
		j.t.Errorf("try %d %s, want: %s", j.done+1, fmt.Sprintf(format, args...), want.line)
	}
	if got := e.Method + " " + to.Path; got != requestLines[want.request] {
		fail("is %s", got)
		return
	}
	if e.Method == "GET" || want.request == "release" || want.request == "renew" {
		return
	}
	id, base := cmp.Or(e.Headers[wire.HeaderRequestID], to.Query().Get("id")), e.Headers[wire.HeaderRequestBase]
	own, isNew := j.options["id"], j.id == "" || want.options.has("new-id")
	if id == "" || isNew == (id == j.id) || !isNew && base != j.base || own != "" && id != own || (own == "") == (base == "") {
		fail("has the ID %q and the base %q, after %q and %q", id, base, j.id, j.base)
	}
	j.id, j.base = id, base
	revision, _ := strconv.Atoi(base) // checked above
	if age := revisionAt(e.AtMs) - revision; want.options.has("base-age") && differ(float64(age), want.options.number("base-age")) {
		fail("has a base of %d ms ago", age)
	}
	if want.request == "acquire" {
		rest := j.began + j.options.number("wait") - e.AtMs
		if want.options.has("no-wait") {
			rest = 0
		}
		var body wire.Acquire
		if err := json.Unmarshal([]byte(e.Body), &body); err != nil || differ(float64(body.WaitMs), max(rest, 0)) {
			fail("has the body %s, with %.0f ms of the wait left", e.Body, rest)
		}
	}
}

func (j *judge) checkVerdict(v event) {
	switch took := v.AtMs - j.began; {
	case j.done < len(j.tries):
		j.t.Errorf("the call ended, want: %s", j.tries[j.done].line)
	case j.repeats && (took < timeoutMs-longestPauseMs || took > timeoutMs+roundingMs):
		j.t.Errorf("the call ended after %.0f ms, want up to %d", took, timeoutMs)
	case !j.repeats && j.kind != "hold" && differ(v.AtMs, j.end):
		j.t.Errorf("the call ended %.0f ms after its last try", v.AtMs-j.end)
	}
	if !slices.Contains(j.outcomes, v.Outcome) || j.code != "" && v.Code != j.code {
		j.t.Errorf("got %s %s, want %s %s: %s", v.Outcome, v.Code, j.outcomes, j.code, v.Message)
	}
	if v.Outcome == "unknown" && (v.RequestID != j.id || strings.Contains(v.Message, noEffect)) {
		j.t.Errorf("the unknown outcome of %q has the ID %q, and says: %s", j.id, v.RequestID, v.Message)
	}
}

func differ(aMs, bMs float64) bool { return math.Abs(aMs-bMs) > roundingMs }
