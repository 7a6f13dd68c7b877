package fsm

// Attributes are the fields of a Value that are usually the same for many writes. Such values share
// one Attributes, which never changes.
type Attributes struct {
	ContentType string
	Kind        string // see Put.ValueKind
	Deleted     bool   // a tombstone, which has no Data
	Leased      bool   // the key expires, see key_leased.go; from Level2 on
	NoPast      bool   // all values before it that were kept are leased, or it is a canary record; from Level3 on
	HasSpare    bool   // the value before it is kept outside the quotas, see key_undo.go; from Level3 on
	Origin      Origin
	PartOf      uint64 // see Request.PartOf
	Holder      string // to whom the token was issued
	Author      string
	Reason      string
	Person      PersonRef // who has written it, in the role Author; from Level5 on
}

// Sender returns the ID of the person, whose role may differ from key to key, or else the author.
func (a *Attributes) Sender() string {
	if a.Person != "" {
		return a.Person.ID()
	}
	return a.Author
}

// Origin says what kind of change has written a value.
type Origin uint8

// The origins. Their numbers are in snapshots.
const (
	OriginUnknown Origin = iota // written below Level3
	OriginWrite
	OriginRollback // see Txn.Rollback
	OriginExpiry   // a leased key was deleted because its time was over, and not because somebody asked
)

// originOf returns the origin of the values that op writes. op is nil for the key of a lease.
func (s *State) originOf(op Op) Origin {
	if s.level < Level3 {
		return OriginUnknown
	}
	if txn, ok := op.(*Txn); ok && txn.Rollback {
		return OriginRollback
	}
	return OriginWrite
}

// AttributeCache lets values share their Attributes. It only saves memory and decides nothing, so
// replicas may have different ones. The zero value is an empty cache.
type AttributeCache struct {
	last  *Attributes
	known map[Attributes]*Attributes
}

// maxCachedAttributes bounds an AttributeCache, because each write may have another reason.
const maxCachedAttributes = 4096

// Share returns a pointer to attributes that equal a.
func (c *AttributeCache) Share(a Attributes) *Attributes {
	if c.last == nil {
		c.last = new(a) // many batches have only one write, and need no map
	}
	if *c.last == a {
		return c.last
	}
	if c.last = c.known[a]; c.last != nil {
		return c.last
	}
	if c.known == nil {
		c.known = make(map[Attributes]*Attributes)
	}
	if len(c.known) == maxCachedAttributes {
		clear(c.known)
	}
	c.last = new(a)
	c.known[a] = c.last
	return c.last
}
