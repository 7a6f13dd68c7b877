//go:build linux

package clients

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/counterparts"
	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/issuer"
)

// Each workload holds the lock NAME/held, watches NAME/go, and waits for the lock NAME/queue. It writes
// under that lock, and after the change of NAME/go under the first one.
const (
	shellWorkload = `"$0" watch shell/go >events & "$0" lock shell/queue --wait 2m -- "$0" put shell/queue v || exit 1
until grep -q shell/go events; do sleep 0.1; done; kill $!; exec "$0" put shell/held v`

	pythonWorkload = `import fencekv, concurrent.futures
kv = fencekv.Client()
with kv.lock("python/held") as held:
    event = concurrent.futures.ThreadPoolExecutor().submit(next, kv.watch("python/go", after=kv.put("python/start", "v").revision))
    with kv.lock("python/queue", wait=120) as lease:
        lease.put("python/queue", "v")
    event.result()
    held.put("python/held", "v")`

	javaScriptWorkload = `import { Client } from "../../clients/javascript/fencekv.js";
const kv = Client.fromEnv();
await kv.withLock("js/held", async (held) => {
  const event = (async () => { for await (const e of kv.watch({ prefix: "js/go" })) if (e.changes) return; })();
  await kv.withLock("js/queue", { waitMs: 120000 }, (lock) => lock.put("js/queue", "v"));
  await event;
  await held.put("js/held", "v");
});`
)

func goWorkload(t *testing.T, address, file string) error {
	ctx := t.Context()
	kv, err := client.New(client.Config{Endpoints: []string{address}, LoginTokenFile: file})
	if err != nil {
		return err
	}
	defer kv.Close()
	held, err := kv.Lock(ctx, "go/held", client.LockOptions{})
	if err != nil {
		return err
	}
	start, err := kv.Put(ctx, "go/start", nil)
	if err != nil {
		return err
	}
	event := make(chan error, 1)
	go func() {
		for _, err := range kv.Watch(ctx, "go/go", start.Revision) {
			event <- err
			return
		}
	}()
	lease, err := kv.Lock(ctx, "go/queue", client.LockOptions{Wait: 2 * time.Minute})
	if err != nil {
		return err
	}
	_, err = kv.Put(ctx, "go/queue", []byte("v"), lease.Fence())
	if err = errors.Join(err, lease.Release(ctx), <-event); err != nil {
		return err
	}
	_, err = kv.Put(ctx, "go/held", nil, held.Fence())
	return errors.Join(err, held.Release(ctx))
}

// The first login of each workload expires, and a later one is revoked. If this fails, a workload
// loses a lock, its place in a queue or a watch when it has to log in again.
func TestLoginAgain(t *testing.T) {
	i, node := issuer.Start(t), harness.StartProtected(t, 1).Nodes[0]
	binary, names := os.Getenv(harness.BinaryVariable), []string{"go", "shell", "python", "js"}
	change := wire.AccessChange{Issuers: []wire.Issuer{{Name: "ci", URL: i.URL, Audience: issuer.Audience}}}
	for _, name := range names {
		change.Principals = append(change.Principals, wire.Principal{Name: name, Grants: []wire.Grant{{Prefix: name + "/", Rights: []string{"read", "write", "lock"}}}})
		change.Issuers[0].Mappings = append(change.Issuers[0].Mappings, wire.Mapping{Subject: name, Principal: name})
	}
	harness.Decode[wire.AccessChanged](t, node.Send(t, "POST", wire.RouteAccess, nil, change))
	programs := map[string][]string{
		"shell":  {binary, "lock", "shell/held", "--", "sh", "-c", shellWorkload, binary},
		"python": {"python3", "-B", "-c", pythonWorkload},
		"js":     counterparts.JavaScript(t).Eval(javaScriptWorkload),
	}
	var running sync.WaitGroup
	defer running.Wait()
	for _, name := range names {
		running.Go(func() {
			t.Run(name, func(t *testing.T) {
				changeLogins(t, i, node, name, func(file string) error {
					if name == "go" {
						return goWorkload(t, node.URL, file)
					}
					cmd := process(t, programs[name][0], programs[name][1:]...)
					cmd.Env = append(os.Environ(), "FENCEKV_ADDR="+node.URL, "FENCEKV_AUTH_TOKEN=", "FENCEKV_LOGIN_TOKEN_FILE="+file, "PYTHONPATH=../../clients/python/src")
					if name == "shell" {
						cmd.Dir = filepath.Dir(file)
					}
					if output, err := cmd.CombinedOutput(); err != nil {
						return fmt.Errorf("%w\n%s", err, output)
					}
					return nil
				})
			})
		})
	}
}

// If this fails, a job that gets its token from a call can't log in, or a failure of that call is
// permanent, ends a watch, leaves a write in doubt or shows the token. Or each thread logs in by itself.
func TestLoginWithFunction(t *testing.T) {
	t.Parallel()
	i, node := issuer.Start(t), harness.StartProtected(t, 1).Nodes[0]
	harness.Decode[wire.AccessChanged](t, node.Send(t, "POST", wire.RouteAccess, nil, wire.AccessChange{
		Issuers:    []wire.Issuer{{Name: "ci", URL: i.URL, Audience: issuer.Audience, Mappings: []wire.Mapping{{Subject: "job", Principal: "job"}}}},
		Principals: []wire.Principal{{Name: "job", Grants: []wire.Grant{{Prefix: "job/", Rights: []string{"read", "write"}}}}},
	}))
	token := i.Token("job", time.Now().Add(time.Hour), map[string]any{"groups": strings.Repeat("g", 47<<10)})
	for name, program := range map[string][]string{
		"python": {"python3", "-B", "-c", `import concurrent.futures, fencekv, os, time, unittest
kv = fencekv.Client(login_token=lambda: tokens[0])
for tokens in [], [None], [""], ["hidden word"], ["hidden" * 11000]:
    with unittest.TestCase().assertRaisesRegex(fencekv.UnavailableError, "token can't be read(?!.*hidden)"):
        kv.put("job/python", "v", request=fencekv.Request("a"))
tokens = [os.environ["TOKEN"]]
revision = kv.put("job/python", "v").revision

def slow_token():
    calls.append(None)
    time.sleep(0.1)
    return None if len(calls) == 2 else tokens[0]
calls, kv = [], fencekv.Client(login_token=slow_token)
kv.get("job/python")
time.time = lambda real=time.time: real() + 7200  # the login has expired
next(kv.watch("job/", after=revision - 1))
time.time = lambda real=time.time: real() + 7200
list(concurrent.futures.ThreadPoolExecutor(40).map(kv.get, ["job/python"] * 40))
assert 3 < len(calls) < 12, len(calls)`},
		"js": counterparts.JavaScript(t).Eval(`import { Client } from "../../clients/javascript/fencekv.js";
import { rejects } from "node:assert";
import { writeFileSync } from "node:fs";
const loginTokenFile = process.env.SCRATCH + "/token";
writeFileSync(loginTokenFile, "\ufeffhidden", "utf16le");
await rejects(Client.fromEnv({ loginTokenFile }).get("job/js"), { message: /Save it as UTF-8/ });

let tokens;
const kv = Client.fromEnv({ loginToken: async () => tokens[0] });
for (tokens of [null, [null], [""], ["hidden word"], ["hidden".repeat(11000)]]) {
  await rejects(kv.put("job/js", "v", { requestId: "a" }), { outcome: "not_applied", message: /token can't be read(?!.*hidden)/ });
}
tokens = [process.env.TOKEN];
const { revision } = await kv.put("job/js", "v");

const { now } = Date;
Date.now = () => now() + 7_200_000; // the login has expired
tokens = null;
const onRetry = () => (tokens = [process.env.TOKEN]);
for await (const _ of kv.watch({ prefix: "job/", after: revision - 1, onRetry })) break;
if (!tokens) throw new Error("the watch has not logged in");`),
	} {
		t.Run(name, func(t *testing.T) {
			cmd := process(t, program[0], program[1:]...)
			cmd.Env = append(os.Environ(), "FENCEKV_ADDR="+node.URL, "TOKEN="+token, "PYTHONPATH=../../clients/python/src",
				"FENCEKV_AUTH_TOKEN=ignored", "FENCEKV_LOGIN_TOKEN_FILE=ignored", "SCRATCH="+t.TempDir())
			if output, err := cmd.CombinedOutput(); errors.Is(err, exec.ErrNotFound) {
				t.Skip(err)
			} else if err != nil {
				t.Errorf("%v\n%s", err, output)
			}
		})
	}
}

// changeLogins plays everybody else while a workload runs.
func changeLogins(t *testing.T, i *issuer.Issuer, node *harness.Node, name string, workload func(file string) error) {
	file, queue := filepath.Join(t.TempDir(), "token"), name+"/queue"
	save := func(expires time.Time) {
		if err := errors.Join(os.WriteFile(file+".new", []byte(i.Token(name, expires, nil)), 0o600), os.Rename(file+".new", file)); err != nil {
			t.Fatal(err)
		}
	}
	logins := func() (ids []string, lastEnd time.Time) {
		for _, l := range harness.Decode[wire.Access](t, node.Send(t, "GET", wire.RouteAccess, nil, nil)).Logins {
			if l.Subject == name {
				if ids = append(ids, l.ID); l.Expires.After(lastEnd) {
					lastEnd = l.Expires
				}
			}
		}
		return ids, lastEnd
	}
	lock := func() wire.LockDetail {
		return harness.Decode[wire.LockDetail](t, node.Send(t, "GET", wire.RouteLocks+"/"+queue, nil, nil))
	}
	blocker := harness.Decode[wire.Granted](t, node.Acquire(t, queue, nil, wire.Acquire{Holder: "blocker", TTLMs: 600_000}))
	// The file always has a new token, so the workload may take any time to start. A try of a login
	// ends long before that token does.
	const life = 9 * time.Second
	var expires time.Time
	refresh := func() {
		if time.Until(expires) < life-time.Second {
			expires = time.Now().Add(life)
			save(expires)
		}
	}
	refresh()
	ended := make(chan error, 1)
	go func() { ended <- workload(file) }()
	await := func(what string, met func() bool) {
		t.Helper()
		harness.Await(t, what, func() bool {
			if len(ended) > 0 {
				err := <-ended
				if errors.Is(err, exec.ErrNotFound) {
					t.Skip(err)
				}
				t.Fatalf("the workload has ended before %s: %v", what, err)
			}
			return met()
		})
	}
	await("the wait", func() bool {
		refresh()
		return lock().Waiting > 0
	})
	_, loginEnds := logins()
	save(time.Now().Add(time.Hour))
	go func() {
		_, _ = node.Do(t.Context(), "POST", wire.RouteAcquire+queue, nil, wire.Acquire{Holder: "later", TTLMs: 600_000, WaitMs: 120_000})
	}()
	await("a later waiter", func() bool { return lock().Waiting > 1 })
	// The workload's turn comes at the worst moment, when it may not be back with a new login yet.
	await("the expiry", func() bool { return time.Now().After(loginEnds) })
	node.Release(t, queue, nil, blocker.LeaseID)
	await("the write after the wait", func() bool {
		holder := lock().Holder
		written := node.Send(t, "GET", wire.RouteKV+"/"+queue, nil, nil).Status == http.StatusOK
		if holder == "later" && !written {
			t.Fatal("the workload has lost its place in the queue")
		}
		return written
	})
	await("the expiry of all short tokens", func() bool { return time.Since(expires) > time.Second })

	ids, _ := logins()
	node.Send(t, "POST", wire.RouteAccess, nil, wire.AccessChange{RemoveCredentials: ids})
	node.Put(t, name+"/go", "v", nil)
	harness.Await(t, "the end of the workload", func() bool { return len(ended) > 0 })
	if err := <-ended; err != nil {
		t.Error(err)
	}
}
