package keys

import (
	"cmp"
	"errors"
	"net/http"
	"slices"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/internal/view"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// maxHistoryKeys limits the keys of the changes on one page. The last change may exceed it, and lists at
// most so many for each action.
const maxHistoryKeys = 10_000

// ListChanges returns a page of the changes of a tree, the newest first.
func (h *Handlers) ListChanges(w http.ResponseWriter, c *call.Call) error {
	prefix, prefixErr := c.QueryPrefix("prefix")
	after, _, afterErr := c.QueryNumber("after")
	before, paged, beforeErr := c.QueryNumber("before")
	sinceMs, sinceErr := c.QueryTime("since", h.Access.Clock.Now())
	limit, limitErr := c.QueryLimit()
	scope, scopeErr := queryScope(c)
	if err := cmp.Or(prefixErr, afterErr, beforeErr, sinceErr, limitErr, scopeErr); err != nil {
		return err
	}
	state, read, err := h.States.Read(w, c)
	if err != nil {
		return err
	}
	if err := c.StartBuilding(); err != nil {
		return err
	}
	from := scope.CompleteFrom(state, prefix)
	page := wire.Changes{
		Changes: []wire.TreeChange{}, CompleteFrom: from.Revision, CompleteFromAt: wire.FormatTime(from.WallMs), Read: read,
	}
	page.Complete = checkRevision(state, after) == nil && (after >= from.Revision || from.WallMs != 0 && from.WallMs < sinceMs)
	if _, by := state.Floor(); by != nil && by.Cause == fsm.CauseRestore && by.Revision > after && by.WallMs >= sinceMs {
		page.Complete, page.Restored, page.RestoredAt = false, by.Revision, wire.FormatTime(by.WallMs)
	}
	upTo := state.Revision()
	if paged {
		upTo = max(before, 1) - 1
	}
	list, keys := call.JsonList{Call: c}, 0
	isOnPage := func(newest *fsm.Value) bool {
		if newest.Revision <= after || newest.WallMs < sinceMs {
			return false
		}
		if list.Items == limit || keys >= maxHistoryKeys {
			page.Next = newest.Revision + 1
			return false
		}
		return true
	}
	for writes := range scope.WholeChanges(state, prefix, upTo, isOnPage) {
		if err := list.Add(treeChange(writes, after, from.Revision)); err != nil {
			return err
		}
		keys += len(writes)
	}
	list.Send(w, &page)
	return nil
}

// queryScope reads the parameter leased.
func queryScope(c *call.Call) (history.Scope, error) {
	leased, err := c.QueryFlag("leased")
	if leased {
		return history.WithLeased, err
	}
	return history.Tree, err
}

// treeChange describes a change. It lists the keys that were written after a revision.
func treeChange(writes []history.Write, after, completeFrom uint64) *wire.TreeChange {
	meta, first := view.Meta(writes[0].Value), writes[len(writes)-1].Value
	change := &wire.TreeChange{
		Revision: meta.Revision, At: meta.At, Author: meta.Author, Person: meta.Person, Reason: meta.Reason,
		Token: meta.Token, Holder: meta.Holder, RequestID: meta.RequestID, Rollback: history.IsRollback(writes[0].Value),
		Now: history.IsUrgent(writes[0].Value), Partial: first.Revision <= completeFrom, MoreKeys: map[string]int{},
	}
	listed := map[string]int{}
	for _, one := range writes {
		if history.IsPart(first) && one.Value.Revision != change.FirstRevision {
			change.Parts, change.FirstRevision = change.Parts+1, one.Value.Revision
		}
		switch did := action(one.Created, one.Value.Deleted); {
		case one.Value.Revision <= after:
		case listed[did] == maxHistoryKeys:
			change.MoreKeys[did]++
		default:
			listed[did]++
			change.Keys = append(change.Keys, wire.ChangedKey{Key: one.Key, Action: did, Version: one.Value.Version})
		}
	}
	slices.SortFunc(change.Keys, func(a, b wire.ChangedKey) int {
		return cmp.Or(cmp.Compare(a.Key, b.Key), cmp.Compare(a.Version, b.Version))
	})
	return change
}

func action(added, deleted bool) string {
	switch {
	case deleted:
		return wire.ActionDelete
	case added:
		return wire.ActionAdd
	}
	return wire.ActionUpdate
}

// GetDiff returns a page of the keys that differ between two revisions.
func (h *Handlers) GetDiff(w http.ResponseWriter, c *call.Call) error {
	prefix, after, limit, pageErr := c.QueryPage()
	from, hasFrom, fromErr := c.QueryNumber("from")
	to, hasTo, toErr := c.QueryNumber("to")
	values, valuesErr := c.QueryFlag("values")
	scope, scopeErr := queryScope(c)
	if err := cmp.Or(pageErr, fromErr, toErr, valuesErr, scopeErr); err != nil {
		return err
	}
	if !hasFrom {
		return problem.Invalid("from", "is missing")
	}
	state, read, err := h.States.Read(w, c)
	if err != nil {
		return err
	}
	if !hasTo {
		to = state.Revision()
	}
	if err := cmp.Or(checkRevisionIn("from", state, from), checkRevisionIn("to", state, to)); err != nil {
		return err
	}
	if err := c.StartBuilding(); err != nil {
		return err
	}
	changes, err := scope.Diff(state, prefix, after, from, to, limit+1)
	if err != nil {
		return goneProblem(err, scope, state, prefix)
	}
	page, list := wire.Diff{Keys: []wire.KeyDiff{}, From: from, To: to, Read: read}, call.JsonList{Call: c}
	for i, change := range changes {
		if i == limit || list.Bytes >= maxListBytes {
			page.Next = changes[i-1].Key
			break
		}
		if values {
			c.Reads.Add(change.Key, change.Old)
			c.Reads.Add(change.Key, change.New)
		}
		if err := list.Add(keyDiff(change, values)); err != nil {
			return err
		}
	}
	list.Send(w, &page)
	return nil
}

// checkRevisionIn is checkRevision for a revision in a field with another name.
func checkRevisionIn(field string, state *fsm.State, revision uint64) error {
	if revision > state.Revision() {
		return problem.Invalid(field, "is above the revision of the store, %d", state.Revision())
	}
	return checkRevision(state, revision)
}

// goneProblem explains a *history.GoneError. Its revision is the oldest one that would work.
func goneProblem(err error, scope history.Scope, state *fsm.State, prefix string) error {
	gone, ok := errors.AsType[*history.GoneError](err)
	if !ok {
		return err
	}
	return &problem.Problem{
		Code: wire.CodeCompacted, Detail: gone.Error(),
		Facts: wire.Facts{Resource: prefix, Keys: gone.Keys, Revision: scope.CompleteFrom(state, prefix).Revision},
	}
}

func keyDiff(change history.KeyChange, values bool) *wire.KeyDiff {
	side := func(v *fsm.Value) *wire.KeyVersion {
		if v == nil {
			return nil
		}
		version := &wire.KeyVersion{ValueMeta: view.Meta(v)}
		if values {
			version.Value = wire.MakeValue(v.Data)
		}
		return version
	}
	return &wire.KeyDiff{Key: change.Key, Action: action(change.Old == nil, change.New == nil), Old: side(change.Old), New: side(change.New)}
}
