package main

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// fencekvStore is fencekv, with the token of the lock in each write.
type fencekvStore struct {
	client *client.Client
	at     endpoints
	mode   client.FenceMode
}

func connectFencekv(mode client.FenceMode) connector {
	return func(_ context.Context, at endpoints) (store, error) {
		c, err := at.locks()
		return fencekvStore{c, at, mode}, err
	}
}

// locks returns a client of the fencekv cluster.
func (at endpoints) locks() (*client.Client, error) {
	return client.New(client.Config{Endpoints: []string{at.Fencekv}, Timeout: 30 * time.Second})
}

// held reports whether anybody has a lock of the fencekv cluster.
func (at endpoints) held(ctx context.Context, name string) (bool, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, at.Fencekv+"/v1/locks/"+name+"/", nil)
	if err != nil {
		return false, err
	}
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		return false, err
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return false, errors.New(answer.Status)
	}
	var found wire.Lock
	err = json.NewDecoder(answer.Body).Decode(&found)
	return found.Held, err
}

// takeLease takes a lock of fencekv, for another store that compares its token.
func takeLease(ctx context.Context, c *client.Client, name, worker string) (*client.Lease, error) {
	return c.Lock(ctx, name+"/", client.LockOptions{TTL: lease, Wait: time.Hour, Holder: worker})
}

// forgeLease takes a lock of a false cluster, whose token is the highest that is possible.
func forgeLease(ctx context.Context, name string) (*client.Lease, error) {
	cluster := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set(wire.HeaderNode, "false")
		w.Header().Set("Content-Type", wire.TypeJSON)
		_ = json.NewEncoder(w).Encode(wire.Granted{
			Resource: name + "/", Token: wire.MaxNumber, LeaseID: "false", TTLMs: lease.Milliseconds(), RemainingMs: lease.Milliseconds(),
		})
	}))
	defer cluster.Close()
	c, err := client.New(client.Config{Endpoints: []string{cluster.URL}})
	if err != nil {
		return nil, err
	}
	defer c.Close()
	return takeLease(ctx, c, name, "nobody")
}

func (s fencekvStore) lock(ctx context.Context, name, worker string) (lock, error) {
	taken, err := s.client.Lock(ctx, name+"/", client.LockOptions{TTL: lease, Wait: time.Hour, Holder: worker, Fence: s.mode})
	if err != nil {
		return nil, err
	}
	return fencekvLock{s, taken.Token(), taken.Release}, nil
}

func (s fencekvStore) held(ctx context.Context, name string) (bool, error) {
	return s.at.held(ctx, name)
}

func (s fencekvStore) forge(context.Context, string) (lock, error) {
	return fencekvLock{s, wire.MaxNumber, func(context.Context) error { return nil }}, nil
}

func (s fencekvStore) read(ctx context.Context, key string) (string, error) {
	found, err := s.client.Get(ctx, key)
	if _, none := errors.AsType[*client.NotFoundError](err); none {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	return string(found.Value), nil
}

func (s fencekvStore) put(ctx context.Context, key, value string) error {
	_, err := s.client.Put(ctx, key, []byte(value))
	return decided(err)
}

func (s fencekvStore) close() { s.client.Close() }

type fencekvLock struct {
	fencekvStore
	token uint64
	free  func(context.Context) error
}

func (l fencekvLock) write(key, value string) request {
	id := client.NewRequestID()
	return func(ctx context.Context) error {
		_, err := l.client.Put(ctx, key, []byte(value), client.Fence(l.token), client.RequestID(id))
		return decided(err)
	}
}

func (l fencekvLock) remove(key string) request {
	id := client.NewRequestID()
	return func(ctx context.Context) error {
		_, err := l.client.Delete(ctx, key, client.Fence(l.token), client.RequestID(id))
		return decided(err)
	}
}

func (l fencekvLock) release(ctx context.Context) error { return l.free(ctx) }

// decided marks the error of a write that the store has decided against.
func decided(err error) error {
	_, unknown := errors.AsType[*client.UnknownError](err)
	_, unavailable := errors.AsType[*client.UnavailableError](err)
	if _, answered := errors.AsType[*client.Problem](err); answered && !unknown && !unavailable {
		return refused(err)
	}
	return err
}
