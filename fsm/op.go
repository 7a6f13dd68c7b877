package fsm

import "github.com/fencekv/fencekv/fsm/codec"

// Op is an operation. Each brings all its rules, so a new one is a file with these methods, and a
// row in the table kinds.
type Op interface {
	Kind() Kind

	// traits returns the level that introduced the operation, its scope, and who may propose it.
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
}

func byClient(level uint64, scope string) traits { return traits{level: level, scope: scope} }

func byCluster(level uint64) traits { return traits{level: level, byCluster: true} }

// Scope returns the key or resource that op is about. Its request ID is unique there. Operations
// without a request have no scope.
func Scope(op Op) string { return op.traits().scope }

// LevelOf returns the level that introduced op. A node that cannot read an entry has to stop. So
// only a Raise may enter the log of a store that is below its level.
func LevelOf(op Op) uint64 { return op.traits().level }
