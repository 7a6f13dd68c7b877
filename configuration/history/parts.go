package history

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"iter"

	"github.com/fencekv/fencekv/fsm"
)

// A change that is too large for one transaction is written in parts. Their values have the same
// fsm.Attributes.PartOf, which follows from what the change is meant to do. So a second run continues the change
// of an interrupted one, and the store has nothing to open, close or clean up.

// ChangeID returns the fsm.Request.PartOf for a name that a caller has chosen.
func ChangeID(name string) uint64 { return idOf("change " + name) }

// RollbackID returns the fsm.Request.PartOf of a rollback in parts.
func RollbackID(prefix string, to uint64) uint64 {
	return idOf(fmt.Sprint("rollback ", to, " ", prefix))
}

// The lowest two bits of an fsm.Request.PartOf say what kind of change it names. So that is stored with the values in
// one step, at every level from 3 on. All odd numbers name an ordinary change in parts.
const (
	kindBits    = 0b11
	urgentWhole = 0b10
)

// UrgentID returns the fsm.Request.PartOf of a change that needs no canary, and has no further parts. name tells it
// from other changes.
func UrgentID(name string) uint64 { return idOf("urgent "+name)&^kindBits | urgentWhole }

// UrgentPartID returns what replaces the ID of a change in parts if that needs no canary.
func UrgentPartID(id uint64) uint64 { return max(id&^kindBits, kindBits+1) }

// IsUrgent reports whether a value was written with an UrgentID or an UrgentPartID.
func IsUrgent(v *fsm.Value) bool { return v.PartOf != 0 && v.PartOf%2 == 0 }

// IsPart reports whether a value belongs to a change that may have further parts.
func IsPart(v *fsm.Value) bool { return v.PartOf != 0 && v.PartOf&kindBits != urgentWhole }

// IsPartOf reports whether a value belongs to the change with an ID, urgent or not.
func IsPartOf(v *fsm.Value, id uint64) bool { return v.PartOf == id || v.PartOf == UrgentPartID(id) }

func idOf(text string) uint64 {
	sum := sha256.Sum256([]byte(text))
	return binary.BigEndian.Uint64(sum[:]) | 1
}

// WholeChanges is like Changes, but joins the parts of a change that follow each other and have the same
// author. The writes of the newest part come first.
//
// It ends before the first change that wanted refuses, which gets a value of the newest part. So nobody has to
// read all of an import only to learn that it belongs on the next page.
func (in Scope) WholeChanges(s *fsm.State, prefix string, upTo uint64, wanted func(newest *fsm.Value) bool) iter.Seq[[]Write] {
	return func(yield func([]Write) bool) {
		var whole []Write
		for part := range in.Changes(s, prefix, upTo) {
			if whole != nil && !isSameChange(whole[0].Value, part[0].Value) {
				if !yield(whole) {
					return
				}
				whole = nil
			}
			if whole == nil && !wanted(part[0].Value) {
				return
			}
			whole = append(whole, part...)
		}
		if whole != nil {
			yield(whole)
		}
	}
}

func isSameChange(a, b *fsm.Value) bool {
	return IsPart(a) && a.PartOf == b.PartOf && a.Sender() == b.Sender()
}

// Split divides writes into parts that fit into a transaction. describe returns the bytes of a write, and the
// outermost tree with a schema that it is in, or "". Such a tree must be valid after each part, so its writes
// move up to the first of them. tooLarge names a tree that had to be divided all the same.
func Split[W any](writes []W, describe func(W) (bytes int, tree string)) (parts [][]W, tooLarge string) {
	ofTree, treeBytes := map[string][]W{}, map[string]int{}
	for _, w := range writes {
		if bytes, tree := describe(w); tree != "" {
			ofTree[tree] = append(ofTree[tree], w)
			treeBytes[tree] += bytes
		}
	}
	var part []W
	used := 0
	makeRoom := func(count, bytes int) (wasFull bool) {
		if wasFull = len(part) > 0 && (len(part)+count > fsm.MaxTxnOps || used+bytes > fsm.MaxTxnBytes); wasFull {
			parts, part, used = append(parts, part), nil, 0
		}
		return wasFull
	}
	for i := range writes {
		together := writes[i : i+1]
		_, tree := describe(writes[i])
		if tree != "" {
			together = ofTree[tree]
			makeRoom(len(together), treeBytes[tree])
			ofTree[tree], treeBytes[tree] = nil, 0
		}
		for _, w := range together {
			bytes, _ := describe(w)
			if makeRoom(1, bytes) && tree != "" {
				tooLarge = tree
			}
			part, used = append(part, w), used+bytes
		}
	}
	return append(parts, part), tooLarge
}

// SplitRollback is Split for the changes of a Rollback.
func SplitRollback(s *fsm.State, changes []KeyChange) (parts [][]KeyChange, tooLarge string) {
	return Split(changes, func(c KeyChange) (bytes int, tree string) {
		for _, t := range s.TreesOf(c.Key) {
			if tree == "" || len(t.Prefix) < len(tree) {
				tree = t.Prefix
			}
		}
		return c.size(), tree
	})
}
