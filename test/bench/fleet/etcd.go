package fleet

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// etcdStore is a client of etcd, with a connection to each member.
type etcdStore struct{ *clientv3.Client }

func newEtcdStore(plan *Plan, dial dialFunc) (etcdStore, error) {
	pem, err := os.ReadFile(plan.CA)
	if err != nil {
		return etcdStore{}, err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(pem)
	dialer := grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) { return dial(ctx, "tcp", address) })
	c, err := clientv3.New(clientv3.Config{
		Endpoints: plan.Endpoints, TLS: &tls.Config{RootCAs: roots}, Logger: zap.NewNop(), DialOptions: []grpc.DialOption{dialer},
	})
	return etcdStore{c}, err
}

func (f *instances) prepareEtcd(i *instance) (lifeFunc, error) {
	s, err := newEtcdStore(f.Plan, i.dial)
	if err != nil {
		return nil, err
	}
	work := map[string]func(context.Context, *instance) error{Config: s.followConfig, Registrations: s.register, Locks: s.holdLock}[f.Kind]
	return func(ctx context.Context) error { return work(ctx, i) }, nil
}

// followConfig reads and watches three layers, and reports the revision of each change under a lease.
func (s etcdStore) followConfig(ctx context.Context, i *instance) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var reads []clientv3.Op
	for _, layer := range i.layers {
		reads = append(reads, clientv3.OpGet(layer, clientv3.WithPrefix()))
	}
	// etcd is slow to catch up thousands of watches that begin at an earlier revision, so they come first.
	var watches []clientv3.WatchChan
	for _, layer := range i.layers {
		watch := s.Watch(ctx, layer, clientv3.WithPrefix(), clientv3.WithCreatedNotify())
		if created := <-watch; !created.Created {
			return errors.Join(errors.New("a watch has not begun"), created.Err())
		}
		watches = append(watches, watch)
	}
	read, err := s.Txn(ctx).Then(reads...).Commit()
	if err != nil {
		return err
	}
	use := func(key, value []byte, revision int64) {
		if string(key) == versionKey {
			version, _ := strconv.ParseInt(string(value), 10, 64) // the bystander wrote it
			i.setVersion(version)
			if i.lateReports.Load() {
				time.AfterFunc(lateReport, func() { i.want(revision) })
			} else {
				i.want(revision)
			}
		}
	}
	for _, kv := range read.Responses[0].GetResponseRange().Kvs {
		use(kv.Key, kv.Value, kv.ModRevision)
	}
	for _, watch := range watches {
		go func() {
			for response := range watch {
				for _, event := range response.Events {
					if event.Kv.ModRevision > read.Header.Revision {
						use(event.Kv.Key, event.Kv.Value, event.Kv.ModRevision)
					}
				}
			}
			cancel(errors.New("a watch has ended"))
		}()
	}
	report := fmt.Sprint(wire.RolloutPrefix, i.key())
	for ctx.Err() == nil {
		i.note(s.keepKey(ctx, i, report, LockTTL, func(int64) {}))
	}
	return context.Cause(ctx)
}

func (s etcdStore) register(ctx context.Context, i *instance) error {
	defer i.setVersion(0)
	return s.keepKey(ctx, i, i.key(), client.DefaultRegisterTTL, i.setVersion)
}

// keepKey writes each wanted number to a key, until its lease is lost.
func (s etcdStore) keepKey(ctx context.Context, i *instance, key string, ttl time.Duration, onWritten func(int64)) error {
	session, err := s.newSession(ctx, ttl)
	if err != nil {
		time.Sleep(retryPause)
		return err
	}
	defer session.Orphan()
	return i.writeEach(session.Ctx(), func(ctx context.Context, number int64) error {
		if _, err := s.Put(ctx, key, string(recordOf(number)), clientv3.WithLease(session.Lease())); err != nil {
			return err
		}
		onWritten(number)
		return nil
	})
}

func (s etcdStore) holdLock(ctx context.Context, i *instance) error {
	return s.withMutex(ctx, "locks/"+i.key(), func(session *concurrency.Session, mutex *concurrency.Mutex) {
		i.note(i.writeEach(session.Ctx(), func(ctx context.Context, version int64) error {
			write := clientv3.OpPut(i.key(), string(recordOf(version)), clientv3.WithLease(session.Lease()))
			response, err := s.Txn(ctx).If(mutex.IsOwner()).Then(write).Commit()
			if err != nil {
				return err
			}
			if !response.Succeeded {
				return errors.New("the lock has another holder")
			}
			i.setVersion(version)
			return nil
		}))
		i.setVersion(0)
		i.losses.Add(1)
	})
}

// newSession returns a session whose context ends when its lease is lost.
func (s etcdStore) newSession(ctx context.Context, ttl time.Duration) (*concurrency.Session, error) {
	return concurrency.NewSession(s.Client, concurrency.WithContext(ctx), concurrency.WithTTL(int(ttl.Seconds())))
}

func (s etcdStore) withMutex(ctx context.Context, name string, work func(*concurrency.Session, *concurrency.Mutex)) error {
	session, err := s.newSession(ctx, LockTTL)
	if err != nil {
		return err
	}
	defer session.Close() // if this fails, the next Lock waits for the lease to end
	mutex := concurrency.NewMutex(session, name)
	if err := mutex.Lock(session.Ctx()); err != nil {
		return err
	}
	work(session, mutex)
	return nil
}

func (s etcdStore) withLock(ctx context.Context, name string, work func(held context.Context)) error {
	return s.withMutex(ctx, name, func(session *concurrency.Session, _ *concurrency.Mutex) { work(session.Ctx()) })
}

// copyAfter is how long a put waits before it sends one more copy.
const copyAfter = 250 * time.Millisecond

// put sends copies until one has succeeded, because etcd's client would wait for seconds for a write that a dead leader
// has lost. The earlier ones stay under way, so a slow cluster succeeds too.
func (s etcdStore) put(ctx context.Context, key, value string, _ bool) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	written := make(chan int64, 1)
	var failures troubles
	for {
		go func() {
			revision, err := s.putOnce(ctx, key, value)
			if err != nil {
				failures.note(err)
				return
			}
			select {
			case written <- revision:
			default:
			}
		}()
		select {
		case revision := <-written:
			return revision, nil
		case <-ctx.Done():
			return 0, fmt.Errorf("%w. The newest error: %q", ctx.Err(), failures.status().Problem)
		case <-time.After(copyAfter):
		}
	}
}

// putOnce writes nothing if the key has the value already. Otherwise the fleet would get each copy as a change.
func (s etcdStore) putOnce(ctx context.Context, key, value string) (revision int64, err error) {
	response, err := s.Txn(ctx).If(clientv3.Compare(clientv3.Value(key), "=", value)).
		Then(clientv3.OpGet(key)).Else(clientv3.OpPut(key, value)).Commit()
	if err != nil {
		return 0, err
	}
	if response.Succeeded {
		return response.Responses[0].GetResponseRange().Kvs[0].ModRevision, nil
	}
	return response.Header.Revision, nil
}

func (s etcdStore) values(ctx context.Context, prefix string) (all [][]byte, err error) {
	found, err := s.Get(ctx, prefix, clientv3.WithPrefix())
	if err != nil {
		return nil, err
	}
	for _, kv := range found.Kvs {
		all = append(all, kv.Value)
	}
	return all, nil
}
