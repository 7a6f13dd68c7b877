// Package postgres has the commands that manage the guard of PostgreSQL tables.
package postgres
