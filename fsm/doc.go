// Package fsm is the deterministic core of fencekv: a State, the commands that change it, and the
// Decision on each command.
//
//	next, decision := state.Apply(at, command)
//
// The package does no I/O, reads no clock and starts no goroutine. A decision depends only on the
// state and the command. So replicas that apply the same commands in the same order have the same
// contents and give the same answers.
//
// DESIGN.md explains the rules. In the code:
//
//   - op.go, kind.go: what an operation is, and the list of all. Each has a file with its rules.
//   - apply.go: what happens with each command, whatever its operation
//   - access_rights.go, access_principals.go: who may do what
//   - key_write.go, key_txn.go: the rules of a write
//   - lock_token.go: which token may write a key
//   - lock_acquire.go, lock_grant.go, lock_queue.go, lock_lease.go: locks
//   - request_check.go: why it is safe to send a request again
//   - cluster_restore.go: backups
//   - state.go, events.go: what the store holds
//
// The other files begin with their topic, too: key_, lock_, access_, request_ or cluster_.
package fsm
