package bind

import (
	"encoding/json"
	"net/netip"
	"reflect"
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
	Skipped  time.Duration `json:"-"`
}

// If this fails, a value from a file doesn't reach its field, or Convert changes one that binds without it.
func TestDecode(t *testing.T) {
	for _, c := range []struct {
		document string
		plain    string // what happens without convert: same, refused or lost
		want     settings
		warns    string
	}{
		{`{"timeout":30}`, "same", settings{Timeout: 30}, "Timeout is a duration without a unit"},
		{`{"timeout":0,"skipped":5,"db":null,"pauses":null,"password":null}`, "same", settings{}, ""},
		{`{"limits":{"a.b":1,"hunter2":2}}`, "same", settings{Limits: map[string]time.Duration{"a.b": 1, "hunter2": 2}}, "Limits.* is"},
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
	} {
		var got, plain settings
		warnings, err := Decode([]byte(c.document), &got, true)
		if err != nil || !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: got %+v, %v, want %+v", c.document, got, err, c.want)
		}
		if len(warnings) != min(len(c.warns), 1) || !strings.HasPrefix(strings.Join(warnings, ""), c.warns) {
			t.Errorf("%s: got the warnings %q, want %q", c.document, warnings, c.warns)
		}
		result := "lost"
		if _, err := Decode([]byte(c.document), &plain, false); err != nil {
			result = "refused"
		} else if reflect.DeepEqual(plain, c.want) {
			result = "same"
		}
		if result != c.plain {
			t.Errorf("%s: without convert it is %s, want %s", c.document, result, c.plain)
		}
	}
}

// If this fails, Convert lets a mistake through, and a rollout doesn't stop it.
func TestConvertRefuses(t *testing.T) {
	for _, document := range []string{
		`{"timeout":"30"}`, `{"timeout":"soon"}`, `{"timeout":1.5}`, `{"port":"null"}`, `{"port":""}`, `{"port":"1,\"debug\":true"}`,
		`{"debug":"1"}`, `{"password":[1]}`, `{"db":1,"db.host":"h"}`, `{"address":1}`, `{"shards":{"a":1}}`,
	} {
		if _, err := Decode([]byte(document), new(settings), true); err == nil {
			t.Errorf("%s is accepted", document)
		}
	}
}
