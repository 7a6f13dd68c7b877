package fsm

import (
	"crypto/sha256"

	"github.com/fencekv/fencekv/fsm/codec"
)

// fingerprint returns a hash of what an operation asks for, and who asks. A resend has the same
// fingerprint as the first copy. If it has not, another request was sent under the same ID.
//
// The token is left out, because a new holder may finish the request of the old one. Also left out
// are the sequence number, the time that an acquire may wait, and what the node adds.
func fingerprint(principal string, op Op) [32]byte {
	e := codec.Encoder{Bytes: make([]byte, 0, 64)}
	if principal == "" {
		e.Byte(1) // form of the fingerprint
	} else {
		e.Byte(2)
		e.String(principal)
	}
	fingerprintOp(&e, op)
	return sha256.Sum256(e.Bytes)
}

func fingerprintOp(e *codec.Encoder, op Op) {
	e.Byte(byte(op.Kind()))
	switch op := op.(type) {
	case *Put:
		e.String(op.Key)
		encodeCondition(e, op.If)
		e.String(op.ContentType)
		e.Blob(op.Value)
	case *Delete:
		e.String(op.Key)
		encodeCondition(e, op.If)
	case *Check:
		e.String(op.Key)
		encodeCondition(e, op.If)
	case *Txn:
		e.String(op.Resource)
		e.Uint(uint64(len(op.Ops)))
		for _, one := range op.Ops {
			fingerprintOp(e, one)
		}
	case *Acquire:
		e.String(op.Resource)
		e.String(op.Holder)
		e.Int(op.TTLMs)
		e.Byte(byte(op.Mode))
		e.Uint(op.IfToken)
		EncodeStrings(e, op.Delegates)
	case *Renew:
		e.String(op.Resource)
		e.String(op.LeaseID)
		e.Int(op.TTLMs)
	case *Release:
		e.String(op.Resource)
		e.String(op.LeaseID)
	case *Report:
		e.String(op.Resource)
		e.String(op.Point)
		e.Uint(op.Token)
	case *Restore:
		e.Sum(op.Sum)
		e.Bool(op.Access)
	case *ChangeAccess:
		encodeAccess(e, op)
	default:
		e.String(Scope(op))
	}
}
