package fsm

import (
	"iter"

	"github.com/fencekv/fencekv/fsm/codec"
)

// Op is an operation. Each brings all its rules, so a new one is a file with these methods, and a
// row in the table kinds. Touch is a short example.
//
//   - A success leaves an event only if apply calls addRequestEvent.
//   - New state needs a record in package snapshot.
//   - Work that grows with the store must continue in a Sweep.
//   - An operation that stores a value carries a Put, and names it in its traits. It encodes the whole Put,
//     because the check of schemas fills in some fields. Its apply passes the Put to Batch.write, which takes
//     care of the fence, quotas, history and watches. That returns the code Written, so apply must replace it
//     if the operation's row has another one. The row has the effects writes and grows.
//   - Schemas are checked before the log, so apply must not compute a value from the state. Compute it in the
//     handler and submit a conditional Txn, as a rollback does. That needs no new operation.
type Op interface {
	Kind() Kind

	// traits returns the level that introduced the operation, its scope, who may propose it, and what
	// it writes.
	traits() traits

	// needs appends the rights that the caller of r must have. All of them are necessary.
	needs(r *Request, to []Need) []Need

	// validate checks what does not depend on the state, see Validate.
	validate() error

	// encode appends the fields for the log, and decode reads them. Released fields never change.
	encode(e *codec.Encoder)
	decode(d *codec.Decoder)

	// fingerprint appends the fields that every copy of one request has in common.
	fingerprint(e *codec.Encoder)

	// apply decides on the operation and changes the state of the batch.
	apply(b *Batch) Decision
}

type traits struct {
	level uint64
	scope string // see Scope

	// Only the cluster itself proposes the operation. Unless it names needs, it takes no credential.
	// Otherwise a credential that has expired could keep leases from ending.
	byCluster bool

	// See WriteOf. The operation's changed keys, token and sequence number are those of write.
	leased bool
	write  Op
}

func byClient(level uint64, scope string) traits { return traits{level: level, scope: scope} }

func writing(level uint64, scope string, write Op) traits {
	return traits{level: level, scope: scope, write: write}
}

func byCluster(level uint64) traits { return traits{level: level, byCluster: true} }

// Scope returns the key or resource that op is about. Its request ID is unique there. Operations
// without a request have no scope.
func Scope(op Op) string { return op.traits().scope }

// LevelOf returns the level that introduced op. A node that cannot read an entry has to stop. So
// only a Raise may enter the log of a store that is below its level.
func LevelOf(op Op) uint64 { return op.traits().level }

// WriteOf returns the *Put, *Delete or *Txn that op is or carries, or nil if it has none. leased says that
// the write is a put whose key ends with a lease or a TTL.
func WriteOf(op Op) (write Op, leased bool) {
	t := op.traits()
	return t.write, t.leased
}

// Writes yields the puts and deletes that op consists of, with their keys. The put is nil for a
// delete. The key of a lease is not among them.
func Writes(op Op) iter.Seq2[string, *Put] {
	return func(yield func(string, *Put) bool) {
		write, leased := WriteOf(op)
		if write == nil || leased {
			return
		}
		ops := []Op{write}
		if txn, ok := write.(*Txn); ok {
			ops = txn.Ops
		}
		for _, one := range ops {
			put, _ := one.(*Put)
			if key, _ := keyAndCondition(one); (put != nil || one.Kind() == KindDelete) && !yield(key, put) {
				return
			}
		}
	}
}

// TokenAndSequence returns the token and sequence number of the put or delete that op is or carries. They are
// 0 for a transaction, which has several tokens, and for the key of a lease, which has none yet.
func TokenAndSequence(op Op) (token, sequence uint64) {
	if write, leased := WriteOf(op); !leased {
		switch write := write.(type) {
		case *Put:
			return write.Token, write.Sequence
		case *Delete:
			return write.Token, write.Sequence
		}
	}
	return 0, 0
}
