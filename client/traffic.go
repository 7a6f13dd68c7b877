package client

import "context"

// traffic says how a call treats a cluster in trouble. A fleet has thousands of clients, so whatever one does
// about a slow node, all do at once. test/clients/contract counts the tries and connections of every client.
type traffic int

const (
	// ordinary is a call for which the program waits.
	ordinary traffic = iota

	// urgent keeps a lock or a registration. It goes to the leader, has a census and a reserved link, and
	// replaces slow connections as long as the connectionBudget lasts.
	urgent

	// patient follows configuration and reports on it. It has only the connection to the node that it follows,
	// and obeys the patientBackoff.
	patient

	// prompt is patient, but skips the backoff: a program's first read, a report that says trying or refused,
	// a farewell, and the last renewals before a report is overdue and before it expires.
	prompt
)

// follows reports whether calls stay at the node that the client follows.
func (t traffic) follows() bool { return t == patient || t == prompt }

type trafficKey struct{}

// withTraffic returns a context whose calls are of that kind, including those that they need first.
func withTraffic(ctx context.Context, t traffic) context.Context {
	return context.WithValue(ctx, trafficKey{}, t)
}

func trafficOf(ctx context.Context) traffic {
	t, _ := ctx.Value(trafficKey{}).(traffic)
	return t
}
