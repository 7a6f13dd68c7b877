package fsm

import "github.com/fencekv/fencekv/fsm/codec"

// FoundCluster gives a new store its cluster ID and first numbers. It changes nothing in a store
// that has an ID.
type FoundCluster struct {
	ClusterID string
	Above     uint64       // the first token and revision are above it
	MaxSize   int64        // Settings.MaxSize, 0 for the default
	Access    ChangeAccess // the first administrator, and whether access control is on
}

// Kind returns KindFound.
func (*FoundCluster) Kind() Kind { return KindFoundCluster }

func (*FoundCluster) traits() traits { return byCluster(Level1) }

func (*FoundCluster) needs(_ *Request, to []Need) []Need { return to }

func (op *FoundCluster) validate() error {
	if op.Above > MaxNumber-reservedNumbers || op.MaxSize < 0 {
		return invalid("found", "begins above %d or has a negative size", uint64(MaxNumber-reservedNumbers))
	}
	return op.Access.validate()
}

func (op *FoundCluster) encode(e *codec.Encoder) {
	e.String(op.ClusterID)
	e.Uint(op.Above)
	e.Int(op.MaxSize)
	op.Access.encode(e)
}

func (op *FoundCluster) decode(d *codec.Decoder) {
	*op = FoundCluster{ClusterID: d.String(maxBlob), Above: d.Uint(), MaxSize: d.Int()}
	op.Access.decode(d)
}

func (*FoundCluster) fingerprint(e *codec.Encoder) { e.String("") }

// apply gives a new store its cluster ID and its first numbers. Requests that were first sent to
// an earlier cluster are refused as expired, because this store cannot know what became of them.
func (op *FoundCluster) apply(b *Batch) Decision {
	if b.s.clusterID != "" {
		return b.applied(Recorded)
	}
	b.s.clusterID = op.ClusterID
	if op.Above > max(b.s.revision, b.s.token) {
		b.s.revision, b.s.token, b.s.horizon = op.Above, op.Above, op.Above
		b.s.epoch = op.Above / EpochSize
		if b.s.level >= Level7 {
			b.s.first = op.Above
		}
	}
	if op.MaxSize > 0 {
		b.s.settings.MaxSize = op.MaxSize
	}
	if names := op.Access.Names(); len(names) > 0 || op.Access.Control != SwitchNone {
		if refusal := b.changeAccess(&op.Access); refusal != nil {
			return *refusal
		}
		d := Decision{Code: AccessChanged, Resource: AccessScope, Revision: b.s.accessRevision}
		b.addAdministrationEvent(d, names)
	}
	return b.applied(Recorded)
}

// FirstRevision returns the revision of the empty store with which the history of s begins. It is 0 if
// that store was founded below Level7.
func (s *State) FirstRevision() uint64 { return s.first }

// IsForeign reports whether a revision is from before the store began, so that it must come from another
// store. What the caller has read there says nothing about this one. In every store, 0 is the beginning.
func (s *State) IsForeign(revision uint64) bool { return revision != 0 && revision < s.first }
