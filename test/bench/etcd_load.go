package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/fencekv/fencekv/internal/load"
)

// The fence holds the token of the lock whose owner writes.
const (
	fenceKey   = "fence/bench"
	fenceToken = "18446744073709551615"
)

// run drives etcd's own client with the loop of fencekv bench.
func (s *etcd) run(ctx context.Context, w work) (result, error) {
	ctx, cancel := context.WithCancel(ctx) // ends the sessions
	defer cancel()
	clients, err := s.clientsFor(ctx, w.route)
	if err != nil {
		return result{}, err
	}
	l := &etcdLoad{clients: clients, value: strings.Repeat("v", w.size), id: strconv.FormatInt(time.Now().UnixNano(), 36)}
	var operate etcdOperation
	switch w.kind {
	case linearizable:
		operate, err = l.get, l.fill(ctx, w.keys)
	case acquireRelease:
		operate = l.lockUnlock
		l.mutexes, err = s.newMutexes(ctx, clients, w.clients)
	default:
		operate = l.fencedWrite
		_, err = clients[0].Put(ctx, fenceKey, fenceToken)
	}
	if err != nil {
		return result{}, err
	}
	loop := load.Loop{Clients: w.clients, Warmup: w.warmup, Duration: w.duration, Count: w.count, Prefix: "bench", Keys: w.keys, Sequential: w.inOrder}
	return resultOf(loop.Run(ctx, operate.code)), ctx.Err()
}

// newMutexes returns a lock for each caller. All runs share the leases, so that granting them does
// not count as part of a measurement.
func (s *etcd) newMutexes(ctx context.Context, clients []*clientv3.Client, callers int) (mutexes []*concurrency.Mutex, err error) {
	for i := range callers {
		client := clients[i%len(clients)]
		if i == len(s.leases) {
			granted, err := client.Grant(ctx, 24*60*60)
			if err != nil {
				return nil, err
			}
			s.leases = append(s.leases, granted.ID)
		}
		session, err := concurrency.NewSession(client, concurrency.WithLease(s.leases[i]), concurrency.WithContext(ctx))
		if err != nil {
			return nil, err
		}
		mutexes = append(mutexes, concurrency.NewMutex(session, "bench-locks/"+strconv.Itoa(i)))
	}
	return mutexes, nil
}

type etcdOperation func(ctx context.Context, caller int, key string) error

// code is the operation as a load.Operation.
func (operate etcdOperation) code(ctx context.Context, caller int, key string) string {
	if err := operate(ctx, caller, key); err != nil {
		return err.Error()
	}
	return ""
}

// etcdLoad has the operations of one run.
type etcdLoad struct {
	clients  []*clientv3.Client
	mutexes  []*concurrency.Mutex // by caller
	value    string
	id       string // begins the request IDs of this run
	requests atomic.Int64
}

func (l *etcdLoad) clientOf(caller int) *clientv3.Client { return l.clients[caller%len(l.clients)] }

// fill writes the keys that reads ask for, unless they are all there.
func (l *etcdLoad) fill(ctx context.Context, keys int64) error {
	found, err := l.clients[0].Get(ctx, "bench/", clientv3.WithPrefix(), clientv3.WithCountOnly())
	if err != nil || found.Count >= keys {
		return err
	}
	loop := load.Loop{Clients: 64, Duration: time.Hour, Count: keys, Prefix: "bench", Keys: keys, Sequential: true}
	return loop.Run(ctx, etcdOperation(l.put).code).Err()
}

func (l *etcdLoad) put(ctx context.Context, caller int, key string) error {
	_, err := l.clientOf(caller).Put(ctx, key, l.value)
	return err
}

func (l *etcdLoad) get(ctx context.Context, caller int, key string) error {
	found, err := l.clientOf(caller).Get(ctx, key)
	if err == nil && len(found.Kvs) == 0 {
		return errors.New("key not found")
	}
	return err
}

func (l *etcdLoad) lockUnlock(ctx context.Context, caller int, _ string) error {
	if err := l.mutexes[caller].Lock(ctx); err != nil {
		return fmt.Errorf("lock: %w", err)
	}
	return l.mutexes[caller].Unlock(ctx)
}

// fencedWrite is what a careful user of etcd sends. If the fence still holds the writer's token and
// the request is new, it writes the value and a record of the request.
func (l *etcdLoad) fencedWrite(ctx context.Context, caller int, key string) error {
	request := "requests/" + l.id + "-" + strconv.FormatInt(l.requests.Add(1), 10)
	answer, err := l.clientOf(caller).Txn(ctx).
		If(clientv3.Compare(clientv3.Value(fenceKey), "=", fenceToken), clientv3.Compare(clientv3.CreateRevision(request), "=", 0)).
		Then(clientv3.OpPut(key, l.value), clientv3.OpPut(request, key+" "+fenceToken)).
		Commit()
	if err == nil && !answer.Succeeded {
		return errors.New("refused")
	}
	return err
}
