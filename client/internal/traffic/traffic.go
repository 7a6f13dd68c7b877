// Package traffic names the kinds of calls that treat a cluster in trouble differently. A fleet has thousands of
// clients, so whatever one does about a slow node, all do at once. test/clients/contract counts the tries and
// connections of every client.
//
// A call is [Ordinary] if the program waits for it, and [Urgent] if it keeps a lock or a registration. One that follows
// configuration or reports on it is [Patient], and backs off. It is [Prompt] if it may not wait, such as a first read.
package traffic

import (
	"context"
	"time"
)

// Kind says how a call treats a cluster in trouble.
type Kind int

const (
	// Ordinary is a call for which the program waits.
	Ordinary Kind = iota

	// Urgent keeps a lock or a registration. It goes to the leader, has a census and a reserved link, and
	// replaces slow connections as long as the budget lasts.
	Urgent

	// Patient follows configuration and reports on it. It has only the connection to the node that it follows,
	// and obeys the backoff.
	Patient

	// Prompt is patient, but skips the backoff: a program's first read, a report that says trying or refused,
	// a farewell, and the last renewals before a report is overdue and before it expires.
	Prompt
)

// MaxLinger is how long a handshake or an urgent request stays under way for the sake of later calls.
const MaxLinger = 20 * time.Second

// Follows reports whether calls stay at the node that the client follows.
func (k Kind) Follows() bool { return k == Patient || k == Prompt }

type key struct{}

// With returns a context whose calls are of that kind. It is for the exported methods of the client, which have no
// such parameter. Each call reads it once, and passes the kind on.
func With(ctx context.Context, k Kind) context.Context { return context.WithValue(ctx, key{}, k) }

// Of returns the kind that With has given to ctx, or else Ordinary.
func Of(ctx context.Context) Kind {
	k, _ := ctx.Value(key{}).(Kind)
	return k
}
