package main

import (
	"context"

	"github.com/fencekv/fencekv/client"
)

// connector connects to a store, to use it in one way.
type connector func(ctx context.Context, at endpoints) (store, error)

// way is one way to use a store.
type way struct {
	Store   string // a name of launchers
	How     string
	connect connector
	tokens  bool // it needs fencekv for its locks
}

func (w way) String() string { return w.Store + ": " + w.How }

// Ways that several stores have in common.
const (
	lockCompared = "lock compared by the write"
	tableOfLocks = "table of locks, then write"
	rowsLocked   = "rows locked in the transaction that writes"
	tokenGuard   = "token of fencekv compared by the write"
)

// Ways that take part in the experiment.
const (
	withToken        = "lock, write with its token"
	plainPut         = "lock, then put"
	revisionCompared = "lock and revision compared by the write"
)

// ways are all ways that are compared. The first one of each store is how people often use it.
func ways() []way {
	return []way{
		{"fencekv", withToken, connectFencekv(client.FenceIssue), false},
		{"fencekv", "the same in mode `write`", connectFencekv(client.FenceWrite), false},
		{"etcd", plainPut, connectEtcd(compareNothing), false},
		{"etcd", lockCompared, connectEtcd(compareLock), false},
		{"etcd", revisionCompared, connectEtcd(compareLockAndRevision), false},
		{"Redis", "lock (`SET NX PX`), then set", connectRedis(false), false},
		{"Redis", lockCompared, connectRedis(true), false},
		{"Redis", tokenGuard, connectRedisGuarded, true},
		{"PostgreSQL", tableOfLocks, postgreSQL.connect(false), false},
		{"PostgreSQL", lockCompared, postgreSQL.connect(true), false},
		{"PostgreSQL", rowsLocked, postgreSQL.connectRows, false},
		{"PostgreSQL", tokenGuard, postgreSQL.connectGuarded, true},
		{"PostgreSQL", "table protected by `fencekv postgres`", connectProtected, true},
		{"MariaDB", tableOfLocks, mariaDB.connect(false), false},
		{"MariaDB", lockCompared, mariaDB.connect(true), false},
		{"MariaDB", rowsLocked, mariaDB.connectRows, false},
		{"MariaDB", tokenGuard, mariaDB.connectGuarded, true},
		{"MariaDB", "table protected by `fencekv mysql`", connectAccounts, true},
		{"SQLite", tableOfLocks, sqlite.connect(false), false},
		{"SQLite", lockCompared, sqlite.connect(true), false},
		{"SQLite", rowsLocked, sqlite.connectRows, false},
		{"SQLite", tokenGuard, sqlite.connectGuarded, true},
	}
}
