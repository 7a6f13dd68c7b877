package client

import "context"

// This file keeps programs working that were written for release 0.1.0.

// As adds a content type to the value of a PutOp.
//
// Deprecated: Use [Op.WithContentType].
func (o Op) As(contentType string) Op { return o.WithContentType(contentType) }

// Request looks up what happened to a request.
//
// Deprecated: Use [Client.RequestFate].
func (c *Client) Request(ctx context.Context, scope, id string, options ...ReadOption) (*Fate, error) {
	return c.RequestFate(ctx, scope, id, options...)
}

// Retry marks an error that Call.Sink returns, so that the client sends the call again.
//
// Deprecated: Use [Retryable].
func Retry(err error) error { return Retryable(err) }

// ExternallyFencedError is never returned.
//
// Deprecated: The store accepts only its own tokens, so no other issuer can fence a resource.
type ExternallyFencedError struct{ *Problem }

// Unwrap returns the Problem.
func (e *ExternallyFencedError) Unwrap() error { return e.Problem }

// applyDeprecatedFields copies the deprecated fields to those that replace them.
func (op *Call) applyDeprecatedFields() {
	op.WithRequestID = op.WithRequestID || op.Identified
	op.AtMostOnce = op.AtMostOnce || op.Once
	if op.GetBody == nil {
		op.GetBody = op.Open
	}
}
