package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/gomodule/redigo/redis"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// redisStore is Redis with the lock that its documentation describes: SET NX PX with a random value.
type redisStore struct {
	address string
	// compares makes a script write the value, in the same step in which it looks at the lock.
	compares bool
}

func connectRedis(compares bool) connector {
	return func(_ context.Context, at endpoints) (store, error) { return redisStore{at.Redis, compares}, nil }
}

// do runs a command on a separate connection. The scripts refuse with NOT_OWNER or STALE.
func (s redisStore) do(ctx context.Context, command string, args ...any) (any, error) {
	connection, err := redis.DialContext(ctx, "tcp", s.address)
	if err != nil {
		return nil, err
	}
	defer connection.Close()
	answer, err := redis.DoContext(connection, ctx, command, args...)
	if err != nil && (strings.Contains(err.Error(), "NOT_OWNER") || strings.Contains(err.Error(), "STALE")) {
		return nil, refused(err)
	}
	return answer, err
}

// text returns the text in an answer, and an empty one if there is none.
func text(answer any, err error) (string, error) {
	found, err := redis.String(answer, err)
	if errors.Is(err, redis.ErrNil) {
		return "", nil
	}
	return found, err
}

// ifOwner runs a command only if the lock in KEYS[1] still has the random value in ARGV[1].
const ifOwner = `
if redis.call('GET', KEYS[1]) ~= ARGV[1] then return redis.error_reply('NOT_OWNER') end
return redis.call(%s)`

var (
	extend = fmt.Sprintf(ifOwner, `'PEXPIRE', KEYS[1], ARGV[2]`)
	unlock = fmt.Sprintf(ifOwner, `'DEL', KEYS[1]`)
	set    = fmt.Sprintf(ifOwner, `'SET', KEYS[2], ARGV[2]`)
	del    = fmt.Sprintf(ifOwner, `'DEL', KEYS[2]`)
)

func (s redisStore) lock(ctx context.Context, name, _ string) (lock, error) {
	taken := redisLock{s, "lock:" + name, rand.Text()}
	err := retrying(ctx, func(ctx context.Context) (bool, error) {
		answer, err := s.do(ctx, "SET", taken.name, taken.owner, "NX", "PX", lease.Milliseconds())
		return answer != nil, err
	})
	if err != nil {
		return nil, err
	}
	renewing(ctx, func(ctx context.Context) error {
		return s.run(ctx, extend, taken.name, "", taken.owner, lease.Milliseconds())
	})
	return taken, nil
}

func (s redisStore) held(ctx context.Context, name string) (bool, error) {
	return redis.Bool(s.do(ctx, "EXISTS", "lock:"+name))
}

func (s redisStore) forge(_ context.Context, name string) (lock, error) {
	if !s.compares {
		return nil, errImpossible
	}
	return redisLock{s, "lock:" + name, "made-up"}, nil
}

func (s redisStore) read(ctx context.Context, key string) (string, error) {
	return text(s.do(ctx, "GET", key))
}

func (s redisStore) put(ctx context.Context, key, value string) error {
	_, err := s.do(ctx, "SET", key, value)
	return err
}

func (s redisStore) delete(ctx context.Context, key string) error {
	_, err := s.do(ctx, "DEL", key)
	return err
}

// run runs a script with one key for the lock and one for the data.
func (s redisStore) run(ctx context.Context, script, lock, key string, args ...any) error {
	_, err := s.do(ctx, "EVAL", append([]any{script, 2, lock, key}, args...)...)
	return err
}

func (s redisStore) close() {}

type redisLock struct {
	redisStore
	name  string
	owner string // the random value
}

func (l redisLock) write(key, value string) request {
	return func(ctx context.Context) error {
		if !l.compares {
			return l.put(ctx, key, value)
		}
		return l.run(ctx, set, l.name, key, l.owner, value)
	}
}

func (l redisLock) remove(key string) request {
	return func(ctx context.Context) error {
		if !l.compares {
			return l.delete(ctx, key)
		}
		return l.run(ctx, del, l.name, key, l.owner)
	}
}

func (l redisLock) release(ctx context.Context) error {
	return l.run(ctx, unlock, l.name, "", l.owner)
}

// redisGuarded is Redis with locks of fencekv. The script of docs/develop/other-stores.md compares their tokens.
type redisGuarded struct {
	redisStore
	at     endpoints
	locks  *client.Client
	script string
}

func connectRedisGuarded(_ context.Context, at endpoints) (store, error) {
	page, err := os.ReadFile(at.Docs + "/develop/other-stores.md")
	if err != nil {
		return nil, err
	}
	_, script, _ := strings.Cut(string(page), "```lua\n")
	script, _, found := strings.Cut(script, "```")
	if !found {
		return nil, errors.New("docs/develop/other-stores.md has no script")
	}
	locks, err := at.locks()
	return redisGuarded{redisStore{at.Redis, true}, at, locks, script}, err
}

func (s redisGuarded) lock(ctx context.Context, name, worker string) (lock, error) {
	taken, err := takeLease(ctx, s.locks, name, worker)
	if err != nil {
		return nil, err
	}
	return redisGuardedLock{s, name, taken.Token(), taken.Release}, nil
}

func (s redisGuarded) held(ctx context.Context, name string) (bool, error) {
	return s.at.held(ctx, name)
}

func (s redisGuarded) forge(_ context.Context, name string) (lock, error) {
	return redisGuardedLock{s, name, wire.MaxNumber, func(context.Context) error { return nil }}, nil
}

func (s redisGuarded) close() {
	s.locks.Close()
}

type redisGuardedLock struct {
	redisGuarded
	name  string
	token uint64
	free  func(context.Context) error
}

// guard compares the token, writes the value if there is one, and returns what the key holds.
func (l redisGuardedLock) guard(ctx context.Context, key string, value ...any) (string, error) {
	args := append([]any{l.script, 2, key, l.name + ":fence", l.token}, value...)
	return text(l.do(ctx, "EVAL", args...))
}

func (l redisGuardedLock) read(ctx context.Context, key string) (string, error) {
	return l.guard(ctx, key)
}

func (l redisGuardedLock) write(key, value string) request {
	return func(ctx context.Context) error {
		_, err := l.guard(ctx, key, value)
		return err
	}
}

// thenDelete runs the script that compares the token, and deletes the key in the same step.
const thenDelete = `
local answer = (function() %s end)()
if type(answer) == 'table' and answer.err then return answer end
return redis.call('DEL', KEYS[1])`

func (l redisGuardedLock) remove(key string) request {
	return func(ctx context.Context) error {
		_, err := l.do(ctx, "EVAL", fmt.Sprintf(thenDelete, l.script), 2, key, l.name+":fence", l.token)
		return err
	}
}

func (l redisGuardedLock) release(ctx context.Context) error { return l.free(ctx) }
