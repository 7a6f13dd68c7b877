// Package calltrace shows the command line what a typed call of the Go client leaves out, such as the
// exact bytes for -o json. The trace travels in the context, so that it adds nothing to the client's API.
package calltrace

import (
	"context"
	"net/http"
)

// Trace is about the latest call with a JSON response. Calls that share one must not overlap.
type Trace struct {
	// Store makes a node refuse the next calls unless it belongs to the store with this ID.
	Store string

	Write bool // the call was no GET
	// Header and Body are nil without a response, and for one in the compact form of a link.
	Header http.Header
	Body   []byte
}

type contextKey struct{}

// Start returns a context under which the client fills in the trace.
func Start(ctx context.Context) (context.Context, *Trace) {
	trace := new(Trace)
	return context.WithValue(ctx, contextKey{}, trace), trace
}

// Of returns the trace of ctx, or nil.
func Of(ctx context.Context) *Trace {
	trace, _ := ctx.Value(contextKey{}).(*Trace)
	return trace
}

type contactKey struct{}

// OnContact returns a context under which a watch calls report, in the goroutine of its loop. It passes the
// reason whenever it has to connect again, and nil whenever a node shows that the watch is current.
func OnContact(ctx context.Context, report func(error)) context.Context {
	return context.WithValue(ctx, contactKey{}, report)
}

// ContactOf returns the function that OnContact has put into ctx, or nil.
func ContactOf(ctx context.Context) func(error) {
	report, _ := ctx.Value(contactKey{}).(func(error))
	return report
}

type censusKey struct{}

// WithCensus returns a context under which every call goes to the cluster that a lock would come from.
func WithCensus(ctx context.Context) context.Context {
	return context.WithValue(ctx, censusKey{}, true)
}

// WantsCensus reports whether ctx comes from WithCensus.
func WantsCensus(ctx context.Context) bool { return ctx.Value(censusKey{}) != nil }
