package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// LeaseCall returns a call about a lease. Without a request ID, the client makes one and first
// asks for the revision of the store. Renew and release pass an ID to save that: they can safely
// happen twice.
func LeaseCall(route, resource string, body any, requestID string) (client.Call, error) {
	data, err := json.Marshal(body)
	if err != nil {
		return client.Call{}, fmt.Errorf("encode request: %w", err)
	}
	h := http.Header{}
	h.Set("Content-Type", wire.TypeJSON)
	return client.Call{
		Method: http.MethodPost, Path: route + wire.KeyPath(resource), Header: h, Body: data,
		WithRequestID: true, RequestID: requestID,
	}, nil
}

// DefaultHolder returns user@host:pid.
func DefaultHolder(a *App) string {
	name := fmt.Sprintf(":%d", os.Getpid())
	if host, err := os.Hostname(); err == nil {
		name = host + name
	}
	if user := a.Env("USER"); user != "" {
		name = user + "@" + name
	}
	return name
}

// LeaseOver reports whether the error says for sure that the lease has ended.
func LeaseOver(err error) bool {
	_, ok := errors.AsType[*client.NotHolderError](err)
	return ok
}
