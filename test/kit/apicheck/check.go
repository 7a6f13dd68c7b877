// Package apicheck compares the answers that tests get with the OpenAPI description.
//
// It is stricter than the description. Generated clients must accept what a later version adds. Here, any
// status, error code, header, field or value that is not described fails the test.
package apicheck

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// Answer is what a node has sent.
type Answer struct {
	Status int
	Header http.Header
	Body   []byte
	Cut    bool // the caller hung up, so the end of Body may be missing
}

// generalHeaders are for HTTP itself, proxies and browsers. The description leaves them out.
var generalHeaders = []string{
	"Cache-Control", "Connection", "Content-Encoding", "Content-Length", "Content-Security-Policy", "Content-Type",
	"Cross-Origin-Opener-Policy", "Cross-Origin-Resource-Policy", "Date", "Upgrade", "Vary",
	"X-Accel-Buffering", "X-Content-Type-Options",
}

// Exempt reports whether method is one of Terraform's, which OpenAPI 3.1 can't describe.
func Exempt(method string) bool { return method == "LOCK" || method == "UNLOCK" }

// seen has a key for each *Response that an answer has matched in this process.
var seen sync.Map

// Unseen lists the described statuses of operations that no answer has matched in this process.
func Unseen() (list []string) {
	for path, methods := range Load().Paths {
		for method, op := range methods {
			for status, response := range op.Responses {
				if _, ok := seen.Load(response); !ok {
					list = append(list, strings.ToUpper(method)+" "+path+" "+status)
				}
			}
		}
	}
	slices.Sort(list)
	return list
}

// check returns how the answer to r differs from the description.
func check(r *http.Request, a Answer) error {
	if Exempt(r.Method) {
		return nil
	}
	op := Load().find(r)
	if op == nil {
		op = &Operation{Responses: map[string]*Response{"default": Load().Components.Responses["NoOperation"]}}
	}
	response := op.Responses[strconv.Itoa(a.Status)]
	if response == nil && a.Status < http.StatusBadRequest {
		return errors.New("the status is not described")
	}
	response = cmp.Or(response, op.problems(a.Status))
	err := errors.Join(op.checkParameters(r, a), response.checkHeaders(a.Header), response.checkBody(r, a), op.checkCode(a))
	if err == nil && r.Method != http.MethodHead && !a.Cut {
		seen.LoadOrStore(response, true)
	}
	return err
}

// problems returns the response for errors whose status is not listed. Without one, no error matches.
func (op *Operation) problems(status int) *Response {
	return cmp.Or(op.Responses[strconv.Itoa(status/100)+"XX"], op.Responses["default"], &Response{})
}

// checkParameters makes sure that the description allows the parameters that the node has accepted.
func (op *Operation) checkParameters(r *http.Request, a Answer) error {
	if a.Status >= http.StatusBadRequest {
		return nil
	}
	query := r.URL.Query()
	for _, p := range op.Parameters {
		text := query.Get(p.Name)
		if p.In == "header" {
			text = r.Header.Get(p.Name)
		}
		if text != "" {
			if err := p.Schema.checkText(text); err != nil {
				return fmt.Errorf("the parameter %s: %w", p.Name, err)
			}
		} else if p.Required && p.In != "path" {
			return fmt.Errorf("the node does not require the parameter %s", p.Name)
		}
	}
	return nil
}

// checkCode makes sure that the operation lists the code of a problem, and that the status belongs to it.
func (op *Operation) checkCode(a Answer) error {
	var p struct{ Code wire.Code }
	if a.Status < http.StatusBadRequest || json.Unmarshal(a.Body, &p) != nil {
		return nil // checkBody knows whether it must be JSON
	}
	if !slices.Contains(op.Codes, string(p.Code)) && !slices.Contains(op.problems(a.Status).Codes, string(p.Code)) {
		return fmt.Errorf("the code %s is not in x-codes", p.Code)
	}
	if info, _ := wire.Lookup(p.Code); info.Status != a.Status {
		return fmt.Errorf("the code %s belongs to the status %d", p.Code, info.Status)
	}
	return nil
}

func (response *Response) checkHeaders(header http.Header) error {
	for name := range header {
		if described := response.Headers[name]; described != nil {
			if err := described.Schema.checkText(header.Get(name)); err != nil {
				return fmt.Errorf("the header %s: %w", name, err)
			}
		} else if !slices.Contains(generalHeaders, name) {
			return fmt.Errorf("the header %s is not described", name)
		}
	}
	return nil
}

func (response *Response) checkBody(r *http.Request, a Answer) error {
	if len(a.Body) == 0 && (response.Content == nil || a.Status == http.StatusTooManyRequests) {
		return nil
	}
	media, _, _ := strings.Cut(a.Header.Get("Content-Type"), ";")
	body, query := cmp.Or(response.Content[media], response.Content["*/*"]), r.URL.Query()
	switch {
	case body == nil:
		return fmt.Errorf("the content type %q is not described", media)
	case body.Event != nil:
		return checkEvents(body.Event, media, a.Body)
	case r.Method == http.MethodHead || a.Cut:
		return nil
	}
	for flag, schema := range body.With {
		if query.Has(flag) && query.Get(flag) != "false" {
			return schema.checkJSON(a.Body)
		}
	}
	if body.Schema == nil || body.Schema.Type == "string" {
		return nil
	}
	return body.Schema.checkJSON(a.Body)
}

// checkEvents checks the complete events of a watch.
func checkEvents(schema *Schema, media string, stream []byte) error {
	for line := range bytes.Lines(stream) {
		isEvent := true
		if media == wire.TypeEvents {
			line, isEvent = bytes.CutPrefix(line, []byte("data: "))
		}
		if isEvent && bytes.HasSuffix(line, []byte("\n")) {
			if err := schema.checkJSON(line); err != nil {
				return err
			}
		}
	}
	return nil
}
