package link

import (
	"math"
	"net/http"
	"strings"
)

// Request is an HTTP request without its body.
type Request struct {
	Method string
	Target string // escaped path and query
	Length int64  // of the body
	Header http.Header
}

// Append appends r as a payload.
func (r *Request) Append(to []byte) []byte {
	return appendHeader(appendNumbers(appendTexts(to, r.Method, r.Target), uint64(r.Length)), r.Header)
}

// Parse reads a payload into r.
func (r *Request) Parse(payload []byte) error {
	f := fields{rest: payload}
	*r = Request{Method: f.line(), Target: f.line(), Length: int64(f.numberUpTo(math.MaxInt64)), Header: f.header()}
	return f.end()
}

// Response is an HTTP response without its body.
type Response struct {
	Status int
	Header http.Header
}

// Append appends r as a payload.
func (r *Response) Append(to []byte) []byte {
	return appendHeader(appendNumbers(to, uint64(r.Status)), r.Header)
}

// Parse reads a payload into r.
func (r *Response) Parse(payload []byte) error {
	f := fields{rest: payload}
	*r = Response{Status: int(f.numberUpTo(999)), Header: f.header()}
	return f.end()
}

// Node has the facts that all later results of a link share.
type Node struct {
	Name   string
	Leader string // its URL; empty if the node knows none
}

// Append appends n as a payload.
func (n *Node) Append(to []byte) []byte { return appendTexts(to, n.Name, n.Leader) }

// Parse reads a payload into n.
func (n *Node) Parse(payload []byte) error {
	f := fields{rest: payload}
	*n = Node{Name: f.line(), Leader: f.line()}
	return f.end()
}

// MaxHeaders limits the headers of a Request or Response. Each takes much more memory than bytes.
const MaxHeaders = 64

func appendHeader(to []byte, header http.Header) []byte {
	for name, values := range header {
		for _, value := range values {
			to = appendTexts(to, name, value)
		}
	}
	return to
}

func (f *fields) header() http.Header {
	header := http.Header{}
	for n := 0; len(f.rest) > 0 && n < MaxHeaders; n++ {
		header.Add(f.line(), strings.Trim(f.line(), " "))
	}
	return header
}

// line reads a text that could also be sent in HTTP.
func (f *fields) line() string {
	text := f.text()
	if strings.ContainsFunc(text, func(r rune) bool { return r < ' ' && r != '\t' || r == 0x7f }) {
		f.fail()
	}
	return text
}
