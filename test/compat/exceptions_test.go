//go:build unix

package compat

// exception lets some things of a release be gone or different. A pattern matches a name, a line of
// apidiff or an example. A star in it stands for any text.
type exception struct {
	reason   string
	patterns []string
}

// exceptions has the version of a release as its key. Only a corrected wrong result, or a name that
// two releases use differently, may be added. Tell users about it in docs/operate/upgrade.md.
var exceptions = map[string][]exception{
	"0.1.0": {
		{
			"corrected: these fields revealed other keys",
			[]string{"field *.fingerprint", "json fingerprint", "field Fate.versions", "./httpapi/wire.Fate.Versions: removed"},
		},
		{
			"corrected: the request ID of an acquire let others take over the lock",
			[]string{"field Lock.requestId", "field LockDetail.requestId", "field Waiter.requestId", "field Enforcement.requestId"},
		},
		{
			"corrected: a token that the store never issued is refused, so no resource is fenced externally",
			[]string{"code externally_fenced *"},
		},
		{
			"impossible: only the decision on a purge had these fields, and a purge decides nothing",
			[]string{
				"field Facts.count", "field Decision.count", "field Problem.count",
				"field Facts.remaining", "field Decision.remaining", "field Problem.remaining",
			},
		},
		{
			"deliberate: drill is an alias of demo, and prints what demo prints",
			[]string{"json story", "json step", "json expected", "json seen", "json evidence", "json passed", "json verdict", "json problem"},
		},
		{
			"conflict: 0.2.0 uses these names differently",
			[]string{
				"./client.Config.TLS: changed *", "./client.NewTransport: changed *", "./httpapi/wire.Limits.MaxValueBytes: changed *",
				"./client/fencesql.Dialect.Guard: changed *",
			},
		},
		{
			"conflict: 0.2.0 has added options and slices. Calls still compile",
			[]string{
				"./client.(?Client).Follow: changed *", "./client.LockOptions: old is comparable*",
				"./httpapi/wire.Acquire: old is comparable*", "./httpapi/wire.Status: old is comparable*",
			},
		},
		{
			"impossible: these packages are the server, whose rules and formats have changed",
			[]string{"./fsm.*", "./fsm/codec.*", "./cluster.*", "./cluster/watch.*", "./httpapi.*", "./snapshot.*"},
		},
	},
}

// conflictEdits are what the user of an example must change because of a conflict above. The key is
// the version of the release and the example.
var conflictEdits = map[string][]edit{
	"0.1.0 examples/payment":  {{"main.go", "client.NewTransport(nil)", "client.NewTLSTransport(nil)"}},
	"0.1.0 examples/postgres": {{"main.go", "PostgreSQL.Guard(", "PostgreSQL.GuardToken("}},
}
