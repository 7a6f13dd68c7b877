// Package locks has the commands that take, hold and inspect locks, and fencekv decisions.
package locks
