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
//   - access.go, principals.go: who may do what
//   - write.go, txn.go: the rules of a write
//   - token.go: which token may write a key
//   - acquire.go, grant.go, queue.go, lease.go: locks
//   - request.go: why it is safe to send a request again
//   - restore.go: backups
//   - state.go, keys.go, fences.go, waiters.go, record.go, events.go: what the store holds
package fsm
