//go:build linux

package system

import (
	"fmt"
	"testing"

	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/page"
	"github.com/fencekv/fencekv/test/kit/servers"
)

// If TestMigrate fails, people lose writes while they move to fencekv. etcd and Redis are real.
func TestMigrate(t *testing.T) {
	t.Run("consul", func(t *testing.T) {
		t.Parallel()
		followPage(t, examples+"migrate/consul", "")
	})
	t.Run("etcd", func(t *testing.T) {
		t.Parallel()
		const sale = "etcdctl lock /locks/shop -- fencekv lock shop/ -- sh sell.sh echo 1\n"
		followText(t, editedPage(t, examples+"migrate/etcd",
			sale, oldEtcdWorker+sale+"wait $!\n",
			"8 left", "7 left", // the old worker has sold one, too
			"```sh\nfencekv lock shop/ -- sh move.sh\n```", consoleBlock(frozenEtcdWorker),
		), saveSlowScript+startEtcd(t))
	})
	t.Run("redlock", func(t *testing.T) {
		t.Parallel()
		needTools(t, "redis-server", "redis-cli")
		redis, err := servers.Redis(t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(redis.Stop)
		script := page.Code(readPage(t, "develop/other-stores"), "lua")[0]
		const sale = "fencekv lock stock -- sh sell.sh echo 1\n"
		text := editedPage(t, examples+"migrate/redlock", sale, oldRedlockWorker+"sh oldlock.sh "+sale+"wait $!\n")
		followText(t, text+consoleBlock(frozenRedlockWorker),
			saveSlowScript+fmt.Sprintf("export REDIS=%s\ncat >fenced.lua <<'END'\n%sEND\n", redis.Address, script))
	})
}

// oldEtcdWorker sells one item in the background, with etcd's lock alone.
const oldEtcdWorker = `etcdctl lock /locks/shop -- sh -c \
  'etcdctl put /shop/data/stock $(($(etcdctl get /shop/data/stock --print-value-only) - 1))' &
`

// frozenEtcdWorker moves the data while a worker is frozen between its read and its write.
const frozenEtcdWorker = `
$ etcdctl lock /locks/shop --ttl 600 -- fencekv lock shop/ --ttl 3s --on-lost keep -- sh sell.sh sh slow.sh echo 5
Press Enter
<Ctrl-Z>
$ fencekv lock shop/ -- sh move.sh
…
1 change applied
…
$ fg   # fails
<Enter>
…
etcd refused the write
…
`

// oldRedlockWorker creates oldlock.sh, which is Redlock with one server, and sells one item under it
// in the background.
const oldRedlockWorker = `cat >oldlock.sh <<'END'
id=$(od -An -N16 -tx8 /dev/urandom)
until [ "$(redis-cli -u "$URL" SET lock:stock "$id" NX PX 30000)" = OK ]; do sleep 0.1; done
"$@"; status=$?
redis-cli -u "$URL" EVAL 'if redis.call("GET", KEYS[1]) == ARGV[1] then
  redis.call("DEL", KEYS[1]) end' 1 lock:stock "$id" >/dev/null
exit $status
END
URL=$OLD sh oldlock.sh sh -c 'redis-cli -u $URL SET stock $(($(redis-cli -u $URL GET stock) - 1))' &
`

// frozenRedlockWorker freezes a worker with both locks between its read and its write.
const frozenRedlockWorker = `
$ sh oldlock.sh fencekv lock stock --ttl 3s --on-lost keep -- sh sell.sh sh slow.sh echo 5
…
Press Enter
<Ctrl-Z>
$ fencekv lock stock -- sh sell.sh echo 1
7 left
$ fg   # fails
<Enter>
…
STALE 3
…
$ redis-cli --raw -u "redis://$REDIS" GET stock
7
`

// If TestEtcdImport fails, apply damages or drops something that the real etcdctl exports.
func TestEtcdImport(t *testing.T) {
	needTools(t, "jq")
	runPage(t, t.TempDir(), startEtcd(t)+"export FENCEKV_ADDR="+harness.Start(t, 1).Nodes[0].URL+`
exec >all.out 2>&1
set -x
dump() { etcdctl get -w json --prefix "$@"; }
refused() {
	fencekv apply - app/ --prune --yes --accept-file - >/dev/null 2>error && exit 1
	cat error
	grep -qF "$1" error
}

printf '\0\377\n' >binary
etcdctl put /app/größe <binary
etcdctl put /app/empty ''
etcdctl put /app/folder/ ''
etcdctl lock /app/lock -- etcdctl get -w json --prefix /app/ >app.json
fencekv apply app.json app/ 2>notes
grep '^left out "/app/lock/.*lease' notes
grep '^2 changes applied' notes
fencekv get app/größe -o raw | cmp - binary

dump /app/ --limit 1 | refused 'only 1 of 3 keys'
dump /app/ --keys-only | refused 'no values'
dump app/ | refused 'no keys to import'
head -c 200 app.json | refused 'is cut off'
dump /app/empty | jq '.kvs[].value //= ""' | fencekv diff - app/ --exit-code
etcdctl put app/empty twin
dump '' | refused 'would both become'
etcdctl put $'/app/\xff' x
dump /app/ | refused 'not valid UTF-8'
head -c 300000 /dev/zero | etcdctl put /app/huge
dump /app/huge | refused 'app/huge'
fencekv diff app.json app/ --prune --exit-code

for i in $(seq 17); do head -c 256K /dev/urandom | etcdctl put /app/big/$i; done
dump /app/big/ >big.json
refused 'Add --in-parts' <big.json
fencekv apply big.json app/ --in-parts --prune --yes --accept-file big.json
fencekv diff big.json app/ --prune --exit-code
`)
}

// startEtcd starts etcd, and returns a line of shell that points etcdctl at it.
func startEtcd(t *testing.T) string {
	needTools(t, "etcd", "etcdctl")
	etcd, err := servers.Etcd(t.TempDir(), "etcd")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(etcd.Kill)
	return "export ETCDCTL_ENDPOINTS=" + etcd.Address + " ETCDCTL_DIAL_TIMEOUT=1m ETCDCTL_COMMAND_TIMEOUT=1m\n"
}
