package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/fencekv/fencekv/cmd/fencekv/load"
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
	if w.language != nil {
		return w.language.run(ctx, s.options, "etcd", clients[0].Endpoints()[0], w)
	}
	l := &etcdLoad{clients: clients, work: w, id: strconv.FormatInt(time.Now().UnixNano(), 36)}
	operate := l.fencedWrite
	switch w.kind {
	case linearizable:
		operate = l.get
	case treeRead:
		operate = l.getTree
	case acquireRelease:
		operate = l.lockUnlock
		l.mutexes, err = s.newMutexes(ctx, clients, w)
	default:
		_, err = clients[0].Put(ctx, fenceKey, fenceToken)
	}
	if err != nil {
		return result{}, err
	}
	return w.loop(ctx, operate)
}

// newMutexes returns the mutex of each caller. All runs share the leases, so that granting them does
// not count as part of a measurement.
func (s *etcd) newMutexes(ctx context.Context, clients []*clientv3.Client, w work) (mutexes []*concurrency.Mutex, err error) {
	for i := range w.clients {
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

// etcdLoad has the operations of one run.
type etcdLoad struct {
	clients  []*clientv3.Client
	mutexes  []*concurrency.Mutex // by caller
	work     work
	id       string // begins the request IDs of this run
	requests atomic.Int64
}

func (l *etcdLoad) clientOf(caller int) *clientv3.Client { return l.clients[caller%len(l.clients)] }

func (l *etcdLoad) getTree(ctx context.Context, caller int, _ string) error {
	found, err := l.clientOf(caller).Get(ctx, l.work.keyPrefix()+"/", clientv3.WithPrefix())
	if err != nil {
		return err
	}
	return l.work.checkCount(len(found.Kvs))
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
		Then(clientv3.OpPut(key, string(load.RandomValue(l.work.size))), clientv3.OpPut(request, key+" "+fenceToken)).
		Commit()
	if err == nil && !answer.Succeeded {
		return errors.New("refused")
	}
	return err
}
