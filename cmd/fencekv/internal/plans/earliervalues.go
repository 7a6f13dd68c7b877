package plans

import (
	"bytes"
	"context"
	"slices"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/text/redact"
)

// earlierValues compares the earlier versions of a key with values. It reads no password. The node compares those,
// and only for a caller who may write the key.
type earlierValues struct {
	client     *client.Client
	key        string
	isPassword bool
	mayWrite   bool

	isLeftToApply bool                // it has skipped a password, because the caller may only review
	read          map[uint64][]byte   // by version
	matching      map[string][]uint64 // the versions with each password
}

// has reports whether a version has a value. nil stands for a delete. In doubt it returns false.
func (e *earlierValues) has(ctx context.Context, v wire.ValueMeta, value *tree.Value) (bool, error) {
	switch {
	case value == nil || v.Deleted:
		return value == nil && v.Deleted, nil
	case v.Size != len(value.Data) && (!e.isPassword || redact.FindInnerPasswords(value.Data) == nil):
		return false, nil
	case e.isPassword:
		versions, err := e.findPassword(ctx, value.Data)
		return slices.Contains(versions, v.Version), err
	}
	if _, isRead := e.read[v.Version]; !isRead {
		earlier, err := e.client.Get(ctx, e.key, client.AtVersion(v.Version))
		if err != nil {
			return false, err
		}
		e.read = map[uint64][]byte{v.Version: earlier.Value} // callers go through the versions one by one
	}
	return bytes.Equal(e.read[v.Version], value.Data), nil
}

func (e *earlierValues) findPassword(ctx context.Context, password []byte) ([]uint64, error) {
	if !e.mayWrite {
		e.isLeftToApply = true
		return nil, nil
	}
	if versions, isKnown := e.matching[string(password)]; isKnown {
		return versions, nil
	}
	versions, err := cli.FindVersions(ctx, e.client, e.key, password)
	if e.matching == nil {
		e.matching = map[string][]uint64{}
	}
	e.matching[string(password)] = versions
	return versions, err
}
