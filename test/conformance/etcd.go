package main

import (
	"context"
	"math"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
)

// etcdStore is etcd with the locks of etcd's Go client.
type etcdStore struct {
	client   *clientv3.Client
	compares comparison
}

// comparison says what a write to etcd compares before it takes effect.
type comparison int

const (
	compareNothing         comparison = iota
	compareLock                       // the worker still has the lock
	compareLockAndRevision            // and nobody has changed the key since the worker read it
)

func connectEtcd(compares comparison) connector {
	return func(_ context.Context, at endpoints) (store, error) {
		c, err := clientv3.New(clientv3.Config{Endpoints: []string{at.Etcd}, DialTimeout: 10 * time.Second, Logger: zap.NewNop()})
		return etcdStore{c, compares}, err
	}
}

func (s etcdStore) lock(ctx context.Context, name, _ string) (lock, error) {
	// The session renews its lease until ctx ends.
	session, err := concurrency.NewSession(s.client, concurrency.WithTTL(int(lease/time.Second)), concurrency.WithContext(ctx))
	if err != nil {
		return nil, err
	}
	mutex := concurrency.NewMutex(session, "locks/"+name)
	if err := mutex.Lock(ctx); err != nil {
		return nil, err
	}
	return &etcdLock{etcdStore: s, owned: mutex.IsOwner(), free: mutex.Unlock, seen: map[string]int64{}}, nil
}

func (s etcdStore) held(ctx context.Context, name string) (bool, error) {
	found, err := s.client.Get(ctx, "locks/"+name+"/", clientv3.WithPrefix())
	return err == nil && found.Count > 0, err
}

func (s etcdStore) forge(ctx context.Context, name string) (lock, error) {
	if s.compares == compareNothing {
		return nil, errImpossible
	}
	forged := &etcdLock{
		etcdStore: s, owned: clientv3.Compare(clientv3.CreateRevision("locks/"+name+"/made-up"), "=", math.MaxInt64),
		free: func(context.Context) error { return nil }, seen: map[string]int64{},
	}
	return forged, nil
}

func (s etcdStore) read(ctx context.Context, key string) (string, error) {
	value, _, err := s.get(ctx, key)
	return value, err
}

// get returns the value of a key and the revision that wrote it.
func (s etcdStore) get(ctx context.Context, key string) (string, int64, error) {
	found, err := s.client.Get(ctx, key)
	if err != nil || len(found.Kvs) == 0 {
		return "", 0, err
	}
	return string(found.Kvs[0].Value), found.Kvs[0].ModRevision, nil
}

func (s etcdStore) put(ctx context.Context, key, value string) error {
	_, err := s.client.Put(ctx, key, value)
	return err
}

func (s etcdStore) close() { _ = s.client.Close() }

type etcdLock struct {
	etcdStore
	owned clientv3.Cmp
	free  func(context.Context) error

	mu   sync.Mutex
	seen map[string]int64 // the revisions of the keys that the worker has read or written
}

func (l *etcdLock) read(ctx context.Context, key string) (string, error) {
	value, revision, err := l.get(ctx, key)
	l.saw(key, revision)
	return value, err
}

func (l *etcdLock) saw(key string, revision int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.seen[key] = revision
}

func (l *etcdLock) write(key, value string) request { return l.change(key, clientv3.OpPut(key, value)) }
func (l *etcdLock) remove(key string) request       { return l.change(key, clientv3.OpDelete(key)) }

func (l *etcdLock) change(key string, op clientv3.Op) request {
	conditions := []clientv3.Cmp{l.owned}
	if l.compares == compareLockAndRevision {
		l.mu.Lock()
		conditions = append(conditions, clientv3.Compare(clientv3.ModRevision(key), "=", l.seen[key]))
		l.mu.Unlock()
	}
	return func(ctx context.Context) error {
		if l.compares == compareNothing {
			_, err := l.client.Do(ctx, op)
			return err
		}
		answer, err := l.client.Txn(ctx).If(conditions...).Then(op).Commit()
		if err != nil {
			return err
		}
		if !answer.Succeeded {
			return refused("the comparison failed")
		}
		l.saw(key, answer.Header.Revision)
		return nil
	}
}

func (l *etcdLock) release(ctx context.Context) error { return l.free(ctx) }
