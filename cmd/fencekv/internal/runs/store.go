package runs

import (
	"context"
	"errors"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/state/jobs"
)

// store is a jobs.Store. Only Put needs the token.
type store struct {
	client *client.Client
	token  uint64
}

func (s store) Get(ctx context.Context, key string) (jobs.Entry, error) {
	e, err := s.client.Get(ctx, key)
	switch {
	case client.CodeOf(err) == wire.CodeKeyNotFound:
		return jobs.Entry{}, nil
	case err != nil:
		return jobs.Entry{}, err
	}
	return jobs.Entry{Value: e.Value, ContentType: e.ContentType, Revision: e.Revision}, nil
}

func (s store) Put(ctx context.Context, key string, value []byte, revision uint64) error {
	_, err := s.client.Put(ctx, key, value, client.Fence(s.token), client.If(client.AtRevision(revision)), client.ContentType(jobs.ContentType))
	return err
}

// Classify repeats no call, because the client has already tried for the command's --timeout.
func (store) Classify(err error) jobs.Setback {
	if _, unknown := errors.AsType[*client.UnknownError](err); !unknown && client.CodeOf(err) == wire.CodeRevisionMismatch {
		return jobs.Transient
	}
	return jobs.Refused
}
