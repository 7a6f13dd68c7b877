package bind

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"time"
)

type database struct {
	Host    string
	MaxIdle time.Duration `json:"max_idle"`
	Pool    *struct{ Size int }
}

type common struct{ Retry time.Duration }

type settings struct {
	common
	Timeout  time.Duration
	Password string
	Port     int
	Debug    bool
	DB       database
	Replica  *database `json:"db_replica"`
	DBName   string    `json:"db_name"`
	Shards   map[string]database
	Limits   map[string]time.Duration
	Pauses   []*time.Duration
	Address  netip.Addr
	Quoted   int `json:",string"`
	Raw      json.RawMessage
	Any      any
	Hosts    []string
	Ports    [2]int
	Key      []byte
	Matrix   [][]int
	Skipped  time.Duration `json:"-"`
}

// If this fails, a value from a file doesn't reach its field, or one changes that encoding/json binds.
func TestDecode(t *testing.T) {
	for _, c := range []struct {
		document string
		plain    string // what happens with encoding/json alone: same, refused or lost
		want     settings
		warns    string
	}{
		{`{"timeout":0,"skipped":5,"db":null,"pauses":null,"password":null}`, "same", settings{}, ""},
		{`{"limits":{"a.b":0}}`, "same", settings{Limits: map[string]time.Duration{"a.b": 0}}, ""},
		{`{"quoted":"7","raw":{"b":"<","a":1.0},"any":1.10}`, "same", settings{Quoted: 7, Raw: []byte(`{"b":"<","a":1.0}`), Any: json.Number("1.10")}, ""},
		{`{"DB_NAME":"n","db_replica_other":1}`, "same", settings{DBName: "n"}, ""},
		{`{"retry":"30s","pauses":["1m"]}`, "refused", settings{common: common{30 * time.Second}, Pauses: []*time.Duration{new(time.Minute)}}, ""},
		{`{"PASSWORD":123456789012345678901234567890}`, "refused", settings{Password: "123456789012345678901234567890"}, ""},
		{`{"password":1.10,"db":{"host":true}}`, "refused", settings{Password: "1.10", DB: database{Host: "true"}}, ""},
		{`{"port":"80","debug":"true"}`, "refused", settings{Port: 80, Debug: true}, ""},
		{`{"db.host":"h","DB_MAX_IDLE":"1s"}`, "lost", settings{DB: database{Host: "h", MaxIdle: time.Second}}, ""},
		{`{"db":{"host":"h"},"db.pool.size":2}`, "lost", settings{DB: database{Host: "h", Pool: &struct{ Size int }{2}}}, ""},
		{`{"db_replica":null,"DB_REPLICA_HOST":"r"}`, "lost", settings{Replica: &database{Host: "r"}}, ""},
		{`{"shards.eu_1.max_idle":"1s"}`, "lost", settings{Shards: map[string]database{"eu_1": {MaxIdle: time.Second}}}, ""},
		{`{"DB_HOST":"flat","db":{"host":"h"}}`, "same", settings{DB: database{Host: "h"}}, "DB has a key in two spellings"},
		{`{"DB":{"HOST":"a"},"db":{"host":"h"}}`, "same", settings{DB: database{Host: "h"}}, "DB.Host has a key in two spellings"},
		{`{"PORT":1,"port":1}`, "same", settings{Port: 1}, ""},
		{`{"timeout": 30000000000, "port": 1, "time\u006fut": 0}`, "same", settings{Port: 1}, ""},
		{`{"limits":{"\"\n":0},"paſſword":1}`, "refused", settings{Limits: map[string]time.Duration{"\"\n": 0}, Password: "1"}, ""},
		{`{"timeout":30000000000,"retry":-1}`, "same", settings{common: common{-1}, Timeout: 30 * time.Second}, ""},
		{`{"timeout":1000000,"retry":1500000}`, "same", settings{common: common{1500000}, Timeout: time.Millisecond}, ""},
		{`{"key":"YQ=="}`, "same", settings{Key: []byte("a")}, ""},
		{`{"DEBUG":"True","HOSTS":"a, b,"}`, "refused", settings{Debug: true, Hosts: []string{"a", "b"}}, ""},
		{`{"DEBUG":1,"HOSTS":1.10,"PORTS":"80,443"}`, "refused", settings{Debug: true, Hosts: []string{"1.10"}, Ports: [2]int{80, 443}}, ""},
		{`{"DEBUG":"OFF","HOSTS":"","PAUSES":"1m"}`, "refused", settings{Hosts: []string{}, Pauses: []*time.Duration{new(time.Minute)}}, ""},
		{`{"HOSTS":"[\"a,b\", 1]"}`, "refused", settings{Hosts: []string{"a,b", "1"}}, ""},
		{`{"HOSTS":"[::1]:1,[::1]:2"}`, "refused", settings{Hosts: []string{"[::1]:1", "[::1]:2"}}, ""},
	} {
		var got, plain settings
		warnings, err := Decode([]byte(c.document), &got, nil)
		if err != nil || !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: got %+v, %v, want %+v", c.document, got, err, c.want)
		}
		if len(warnings) != min(len(c.warns), 1) || !strings.HasPrefix(textsOf(warnings), c.warns) {
			t.Errorf("%s: got the warnings %v, want %q", c.document, warnings, c.warns)
		}
		result := "lost"
		decoder := json.NewDecoder(strings.NewReader(c.document))
		decoder.UseNumber()
		if err := decoder.Decode(&plain); err != nil {
			result = "refused"
		} else if reflect.DeepEqual(plain, c.want) {
			result = "same"
		}
		if result != c.plain {
			t.Errorf("%s: with encoding/json it is %s, want %s", c.document, result, c.plain)
		}
	}
}

// If this fails, Convert lets a mistake through, and a rollout doesn't stop it.
func TestConvertRefuses(t *testing.T) {
	for _, document := range []string{
		`{"timeout":30}`, `{"timeout":86400000}`,
		`{"timeout":"30"}`, `{"timeout":"soon"}`, `{"timeout":1.5}`, `{"port":"null"}`, `{"port":""}`, `{"port":"1,\"debug\":true"}`,
		`{"debug":2}`, `{"debug":""}`, `{"debug":"maybe"}`, `{"ports":"1,2,3"}`, `{"ports":"1,x"}`, `{"pauses":30}`, `{"key":"1,2"}`,
		`{"hosts":"['a','b']"}`, `{"hosts":"'a,b',c"}`, `{"matrix":"1,2"}`,
		`{"password":[1]}`, `{"db":1,"db.host":"h"}`, `{"address":1}`, `{"shards":{"a":1}}`,
	} {
		if _, err := Decode([]byte(document), new(settings), nil); err == nil {
			t.Errorf("%s is accepted", document)
		}
	}
}

func textsOf(warnings []Warning) (all string) {
	for _, w := range warnings {
		all += w.Text + "\n"
	}
	return all
}

// layered returns the document of layers, each of which has words such as db/host="h".
func layered(layers ...string) ([]byte, Spans) {
	top, indexes := map[string]any{}, map[string]int{}
	for i, layer := range layers {
		for word := range strings.FieldsSeq(layer) {
			key, value, _ := strings.Cut(word, "=")
			indexes[key] = i
			section, names := top, strings.Split(key, "/")
			for _, name := range names[:len(names)-1] {
				if section[name] == nil {
					section[name] = map[string]any{}
				}
				section = section[name].(map[string]any)
			}
			section[names[len(names)-1]] = json.RawMessage(value)
		}
	}
	return encode(top), SpansOf(indexes)
}

// If this fails, production runs with a default, or an override erases the keys beside it.
func TestLaterLayerWins(t *testing.T) {
	check := func(want string, layers ...string) {
		t.Helper()
		var got, wanted settings
		plain, _ := layered(want)
		if _, err := Decode(plain, &wanted, nil); err != nil {
			t.Fatal(err)
		}
		document, o := layered(layers...)
		if warnings, err := Decode(document, &got, o); err != nil || len(warnings) > 0 || !reflect.DeepEqual(got, wanted) {
			t.Errorf("%q: got %s, %v, %v, want %s", layers, encode(got), warnings, err, want)
		}
	}
	for _, spellings := range []string{
		"db/pool/size DB/POOL/SIZE db/pool/SIZE db.pool.size DB_POOL_SIZE db_POOL_SIZE DB_POOL/SIZE DB/POOL_SIZE",
		"shards/eu/pool/size SHARDS/eu/POOL/SIZE shards.eu.pool.size SHARDS_eu/POOL_SIZE",
	} {
		const others = `db/host="h" shards/eu/host="e" `
		keys := strings.Fields(spellings)
		for _, a := range keys {
			for _, b := range keys {
				for _, c := range keys {
					check(others+keys[0]+"=3", others, a+`="unfit"`, b+"=2", c+"=3")
				}
			}
		}
	}
	check(`hosts=["c"] quoted="2"`, `hosts=["a","b"] debug=true timeout=30 quoted="1"`, `HOSTS="c" DEBUG=0 TIMEOUT=null QUOTED="2"`)
	check(`db_replica/host="r"`, `db_replica=null`, `DB_REPLICA/HOST="r"`)
	check(`db/host="h"`, `db="none"`, `DB_HOST="h"`, `DB=null`)
	check(`any/a=1 any/b=3 raw=2`, `any/a=1 any/b=2 raw/a=1`, `ANY/b=3 RAW=2`)
}

// If this fails, a setting is lost without a word, a warning shows a secret, or a program exits in OnError.
func TestWarningsOfLostKeys(t *testing.T) {
	type pool struct{ MaxConns int }
	type service struct {
		common    `mapstructure:"shared"`
		PoolSize  int
		DSN       string `mapstructure:"database_url"`
		LogLevel  string `json:"logLevel"`
		NotRead   int    `json:"-"`
		DB        pool
		ReadCache *pool
		Tenants   map[string]pool
		Pools     []pool
		Server    struct{ Listen string } `mapstructure:",squash"`
	}
	for _, c := range []struct {
		layers, field, advice string
	}{
		{`pool_size=1`, "PoolSize", `json:"pool_size"`},
		{`pool-size=1`, "PoolSize", `json:"pool-size"`},
		{`DATABASE_URL="hunter2"`, "DSN", `json:"database_url"`},
		{`DB_MAX_CONNS=1`, "DB.MaxConns", `json:"max_conns"`},
		{`READ_CACHE_MAX_CONNS=1`, "ReadCache", `json:"read_cache"`},
		{`tenants/hunter2/max_conns=1 tenants/b/maxconns=1`, "Tenants.*.MaxConns", `json:"max_conns"`},
		{`TENANTS_hunter2_MAX_CONNS=1`, "Tenants.*.MaxConns", `json:"max_conns"`},
		{`pools=[{"max_conns":1},{"max_conns":2}]`, "Pools[].MaxConns", `json:"max_conns"`},
		{`shared/retry="1s"`, "common", `json:"shared"`},
		{`listen=":80"`, "Server", "Embed"},
		{`logLevel="a" | LOG_LEVEL="b"`, "LogLevel", "Spell it logLevel"},
		{`tenants/hunter2/maxconns=1 | TENANTS/HUNTER2/MAXCONNS=2`, "Tenants", "only in case"},
		{`dsn="a" DSN="b"`, "DSN", "two spellings"},
		{`poolsize=1 pool_size=2 DB/MAXCONNS=1 db/max_conns=1 not_read=1 other=1 READ_CACHE=1 READ_CACHE_URL=1`, "", ""},
	} {
		document, o := layered(strings.Split(c.layers, "|")...)
		warnings, err := Decode(document, new(service), o)
		if err != nil || len(warnings) != min(len(c.field), 1) {
			t.Errorf("%s: got %v, %v", c.layers, warnings, err)
		}
		for _, w := range warnings {
			if !strings.HasPrefix(w.Text, c.field+" ") || !strings.Contains(w.Text, c.advice) {
				t.Errorf("%s: got %q, want %s and %s", c.layers, w.Text, c.field, c.advice)
			}
			if !w.LogOnly || strings.Contains(strings.ToLower(w.Text), "hunter2") {
				t.Errorf("%s: %+v must be for the log, and show no secret", c.layers, w)
			}
		}
	}
}

// If this fails, a program waits for 30 ns, or the refusal shows a name that may be a secret.
func TestDurationsInMapsNeedUnits(t *testing.T) {
	type service struct {
		Limits map[string]*time.Duration
		Pauses map[string][]time.Duration
		Shards map[string]database
	}
	for key, field := range map[string]string{
		`limits/hunter2=30`: "Limits.*", `pauses/hunter2=[30]`: "Pauses.*[]", `shards/hunter2/max_idle=30`: "Shards.*.max_idle",
	} {
		document, spans := layered(key)
		_, err := Decode(document, new(service), spans)
		if want := field + " is a duration without a unit. Write one, as in 30s"; fmt.Sprint(err) != want {
			t.Errorf("%s: got %v, want %s", key, err, want)
		}
	}
}

// If this fails, a large .env file delays the start of a program, and each of its changes.
func TestWorkGrowsLinearly(t *testing.T) {
	allocated := func(keys int) uint64 {
		var defaults, overrides strings.Builder
		for i := range keys {
			fmt.Fprintf(&defaults, `shards/s%d/host="a" db/other%[1]d=1 `, i)
			fmt.Fprintf(&overrides, `SHARDS_s%d_HOST="b" LIMITS_%[1]d="1s" UNUSED_KEY_%[1]d=1 `, i)
		}
		document, o := layered(defaults.String(), overrides.String())
		var before, after runtime.MemStats
		var got settings
		runtime.ReadMemStats(&before)
		if _, err := Decode(document, &got, o); err != nil || len(got.Limits) != keys {
			t.Fatalf("got %d limits and %v, want %d", len(got.Limits), err, keys)
		}
		runtime.ReadMemStats(&after)
		return after.TotalAlloc - before.TotalAlloc
	}
	if small, large := allocated(200), allocated(2000); large > 20*small {
		t.Errorf("ten times the keys take %d bytes instead of %d", large, small)
	}
}
