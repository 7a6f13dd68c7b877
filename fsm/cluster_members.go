package fsm

import "github.com/fencekv/fencekv/fsm/codec"

// SetMember adds a member, or replaces what is known about it.
type SetMember struct {
	Member     Member
	JoinSecret string // ID of the credential with which a new node joins; empty for a member
}

// Kind returns KindSetMember.
func (*SetMember) Kind() Kind { return KindSetMember }

func (*SetMember) traits() traits { return byCluster(Level1) }

func (op *SetMember) needs(r *Request, to []Need) []Need {
	// Nodes announce themselves without an author, and apply checks the secret of a node that joins.
	if op.JoinSecret != "" || !r.hasCaller() {
		return to
	}
	return append(to, Need{RightMembers, ""})
}

func (*SetMember) validate() error { return nil }

func (op *SetMember) encode(e *codec.Encoder) {
	EncodeMember(e, &op.Member)
	e.String(op.JoinSecret)
}

func (op *SetMember) decode(d *codec.Decoder) {
	*op = SetMember{Member: DecodeMember(d), JoinSecret: d.String(maxBlob)}
}

func (*SetMember) fingerprint(e *codec.Encoder) { e.String("") }

func (op *SetMember) apply(b *Batch) Decision {
	if b.s.members.Len() >= MaxMembers && b.s.Member(op.Member.Name) == nil {
		return *b.refuseLimit("members", MaxMembers)
	}
	if d := op.spendJoinSecret(b); d != nil {
		return *d
	}
	m := op.Member
	b.s.members.Set(m.Name, &m)
	names := []string{m.Name}
	if op.JoinSecret != "" {
		names = append(names, op.JoinSecret)
	}
	b.addAdministrationEvent(b.applied(Recorded), names)
	return b.applied(Recorded)
}

// spendJoinSecret removes the secret with which a node joins. So each secret adds one node. It returns a
// decision if the record must stay as it is.
//
// Until the node has run, its name is reserved for it, and it can ask again without the secret. The
// record of a node that has run proves nothing: the leader only sends this command for a node that is
// no member, so the record is left over from a removed one.
func (op *SetMember) spendJoinSecret(b *Batch) *Decision {
	if op.JoinSecret == "" {
		return nil
	}
	if m := b.s.Member(op.Member.Name); m != nil && !m.HasRun() {
		if m.ServerID == op.Member.ServerID {
			known := b.applied(Recorded)
			return &known
		}
		return b.refuse(Forbidden)
	}
	c := b.s.Credential(op.JoinSecret)
	if c == nil || c.Join == "" || c.HasExpired(b.wallMs) {
		return b.refuse(Unauthenticated)
	}
	if c.Join != op.Member.Name {
		return b.refuse(Forbidden)
	}
	b.s.credentials.Delete(c.ID)
	b.s.accessRevision = b.nextRevision()
	return nil
}

// RemoveMember removes a member.
type RemoveMember struct{ Name string }

// Kind returns KindRemoveMember.
func (*RemoveMember) Kind() Kind { return KindRemoveMember }

func (*RemoveMember) traits() traits { return byCluster(Level1) }

func (*RemoveMember) needs(_ *Request, to []Need) []Need { return append(to, Need{RightMembers, ""}) }

func (*RemoveMember) validate() error { return nil }

func (op *RemoveMember) encode(e *codec.Encoder) { e.String(op.Name) }

func (op *RemoveMember) decode(d *codec.Decoder) { *op = RemoveMember{Name: d.String(maxBlob)} }

func (*RemoveMember) fingerprint(e *codec.Encoder) { e.String("") }

func (op *RemoveMember) apply(b *Batch) Decision {
	if _, existed := b.s.members.Delete(op.Name); !existed {
		return b.applied(Recorded)
	}
	b.addAdministrationEvent(b.applied(Recorded), []string{op.Name})
	return b.applied(Recorded)
}
