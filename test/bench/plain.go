package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/load"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// plainLoad is a service that knows nothing of our clients. It uses net/http with HTTP/1.1, and never retries.
type plainLoad struct {
	work          work
	clients       []*http.Client // by caller, each with one connection
	keysURL       string
	authorization string // empty if the cluster is open
	token         string
}

// runPlain lets a plainLoad write at the leader.
func (s *fencekv) runPlain(ctx context.Context, w work) (result, error) {
	leader, err := s.leaderURL(ctx)
	if err != nil {
		return result{}, err
	}
	lease, release, err := s.lockKeys(ctx, w)
	if err != nil {
		return result{}, err
	}
	defer release()
	l := &plainLoad{work: w, keysURL: leader + wire.RouteKV + "/", token: strconv.FormatUint(lease.Token(), 10)}
	if s.secret != "" {
		l.authorization = "Bearer " + s.secret
	}
	var protocols http.Protocols
	protocols.SetHTTP1(true)
	for range w.clients {
		transport := &http.Transport{Protocols: &protocols, TLSClientConfig: s.trust.Clone()}
		defer transport.CloseIdleConnections()
		l.clients = append(l.clients, &http.Client{Transport: transport})
	}
	return l.run(ctx)
}

// lockKeys takes the lock whose token the writes of w carry.
func (s *fencekv) lockKeys(ctx context.Context, w work) (_ *client.Lease, release func(), err error) {
	c, err := client.New(s.config)
	if err != nil {
		return nil, nil, err
	}
	lease, err := c.Lock(ctx, w.keyPrefix()+"/", client.LockOptions{Holder: "bench", TTL: time.Minute})
	if err != nil {
		c.Close()
		return nil, nil, err
	}
	return lease, func() {
		_ = lease.Release(ctx) // or the next run fails
		c.Close()
	}, nil
}

// run begins with one call of all callers at once, which connects them. Only its failures count.
func (l *plainLoad) run(ctx context.Context) (result, error) {
	firstCalls := make([]error, len(l.clients))
	var callers sync.WaitGroup
	for caller := range l.clients {
		callers.Go(func() { firstCalls[caller] = l.put(ctx, caller, l.work.keyPrefix()+"/0") })
	}
	callers.Wait()
	found, err := l.work.loop(ctx, l.put)
	for _, failure := range firstCalls {
		found.addUntimed(failure)
	}
	return found, err
}

func (l *plainLoad) put(ctx context.Context, caller int, key string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPut, l.keysURL+key, bytes.NewReader(load.RandomValue(l.work.size)))
	if err != nil {
		return err
	}
	request.GetBody = nil // or net/http would resend it when a connection breaks
	request.Header.Set(wire.HeaderToken, l.token)
	if !l.work.noID {
		request.Header.Set(wire.HeaderIdempotencyKey, uuid.NewString())
	}
	return l.send(caller, request)
}

func (l *plainLoad) send(caller int, request *http.Request) error {
	if l.authorization != "" {
		request.Header.Set("Authorization", l.authorization)
	}
	response, err := l.clients[caller].Do(request)
	if err != nil {
		return cmp.Or(errors.Unwrap(err), err) // without the URL, because failures are counted by their text
	}
	defer response.Body.Close()
	if _, err := io.Copy(io.Discard, response.Body); err != nil {
		return err
	}
	if response.StatusCode/100 != 2 {
		return errors.New(response.Status)
	}
	return nil
}
