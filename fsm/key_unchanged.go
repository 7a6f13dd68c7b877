package fsm

import (
	"github.com/fencekv/fencekv/fsm/codec"
	"github.com/fencekv/fencekv/internal/text/document"
)

// Unchanged is a condition of a transaction, from Level2 on: no key under Prefix was written or
// deleted after the revision Since. Unlike a Check, it also covers keys that the caller doesn't know.
// From Level8 on, it ignores the canary records that a list leaves out.
type Unchanged struct {
	Prefix string
	Since  uint64

	// IgnoreLeased leaves out what is no part of the tree, see key_leased.go. It needs Level3. The fingerprint
	// leaves it out, because the level may rise before a resend. From Level5 on, it covers the records of jobs.
	IgnoreLeased bool
}

// One of these takes the place of the kind where an Unchanged follows the operations of a Txn in the
// log. No Kind has these numbers.
const (
	unchangedMark     = 0
	unchangedTreeMark = 254 // with IgnoreLeased
)

func encodeUnchanged(e *codec.Encoder, all []Unchanged, forLog bool) {
	for _, u := range all {
		if forLog && u.IgnoreLeased {
			e.Byte(unchangedTreeMark)
		} else {
			e.Byte(unchangedMark)
		}
		e.String(u.Prefix)
		e.Uint(u.Since)
	}
}

func validateUnchanged(all []Unchanged) error {
	if len(all) > MaxTxnTrees {
		return invalid("unchanged", "names more than %d prefixes", MaxTxnTrees)
	}
	for _, u := range all {
		if err := validatePrefix("unchanged.prefix", u.Prefix); err != nil {
			return err
		}
		if u.Since > MaxNumber {
			return invalid("unchanged.since", "is above %d", uint64(MaxNumber))
		}
	}
	return nil
}

func validatePrefix(field, prefix string) error {
	if prefix != "" && !isPrefix(prefix) {
		return invalid(field, "must end in a slash")
	}
	return validateResource(field, prefix)
}

// checkUnchanged refuses if one of the trees has changed, or if the store can't rule that out. A
// restore counts as a change of every tree, and so does the replacement of a cluster.
func (d *draft) checkUnchanged(trees []Unchanged) *Decision {
	keys := 0
	for _, u := range trees {
		forgotten, changed := d.s.Forgotten, func(e *Entry) Moment { return Moment{Revision: e.Now.Revision} }
		if u.IgnoreLeased {
			forgotten, changed = d.s.TreeForgotten, d.s.TreeChanged
		}
		newest := forgotten(u.Prefix).Revision
		if by := d.s.floorSet; by != nil && by.Cause == CauseRestore {
			newest = max(newest, by.Revision)
		}
		for e := range d.s.ScanEntries(u.Prefix, "") {
			if keys++; keys > MaxTxnTreeKeys {
				return d.refuseLimit(LimitUnchangedKeys, MaxTxnTreeKeys)
			}
			if u.IgnoreLeased && d.s.level >= Level5 && hasOnlyJobRecords(e) {
				continue
			}
			if d.s.level >= Level8 && IsUnlisted(u.Prefix, e.Key) {
				continue
			}
			newest = max(newest, changed(e).Revision)
		}
		if newest > u.Since || u.Since > d.s.revision || d.s.IsForeign(u.Since) {
			refusal := d.refuse(RevisionMismatch)
			refusal.Key, refusal.Current = u.Prefix, newest
			return refusal
		}
	}
	return nil
}

// hasOnlyJobRecords reports whether a key is or was the record of a job, and e has no other value. A record that
// replaces configuration changes the tree.
func hasOnlyJobRecords(e *Entry) bool {
	found := document.IsJobRecord(e.Now.ContentType)
	if !found && !e.Now.Deleted {
		return false
	}
	for _, v := range e.Earlier {
		if document.IsJobRecord(v.ContentType) {
			found = true
		} else if !v.Deleted {
			return false
		}
	}
	return found
}

// checkTreeToken is for a token that may write none of the keys of op. It still counts if it is valid
// in a tree that must be unchanged, because a rollback can't know which keys it will write. The
// refusal is nil if op can better explain what is wrong with the token.
func (op *Txn) checkTreeToken(b *Batch, token *knownToken) (tokenOwner, *Decision) {
	var refusal *Decision
	for _, u := range op.Unchanged {
		resource := u.Prefix
		if Covers(resource, token.owner.resource) {
			resource = token.owner.resource
		}
		rules := b.s.tokenRules(resource)
		owner, code := rules.findOwner(token)
		if code == "" {
			return owner, nil
		}
		if len(op.Ops) == 0 && (refusal == nil || refusal.Code == TokenNotIssued) {
			refusal = b.refuseToken(code, resource, token.owner.token, &rules)
		}
	}
	return tokenOwner{}, refusal
}

// NewDerivedCommand is NewCommand for a transaction that a node has worked out from its state, such as
// a rollback. A resend would get other operations. So the fingerprint covers intent instead, which
// says what the caller asked for.
func NewDerivedCommand(r Request, op *Txn, intent string) *Command {
	// No valid transaction has an empty resource, so this is the fingerprint of no other request.
	r.Fingerprint = fingerprint(r.Author, &Txn{Unchanged: []Unchanged{{Prefix: intent}}})
	return &Command{Request: r, Op: op}
}
