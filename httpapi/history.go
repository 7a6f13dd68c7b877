package httpapi

import (
	"cmp"
	"errors"
	"net/http"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/history"
)

// maxHistoryKeys limits the keys of the changes on one page. The last change may exceed it.
const maxHistoryKeys = 10_000

// listChanges returns a page of the changes of a tree, the newest first.
func (h *Handler) listChanges(w http.ResponseWriter, c *call) error {
	prefix, prefixErr := c.queryPrefix("prefix")
	after, _, afterErr := c.queryNumber("after")
	before, paged, beforeErr := c.queryNumber("before")
	sinceMs, sinceErr := c.queryTime("since")
	limit, limitErr := c.queryLimit()
	if err := cmp.Or(prefixErr, afterErr, beforeErr, sinceErr, limitErr); err != nil {
		return err
	}
	state, read, err := h.states.read(w, c)
	if err != nil {
		return err
	}
	if err := c.startBuilding(); err != nil {
		return err
	}
	from := history.CompleteFrom(state, prefix)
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
	list, keys := jsonList{call: c}, 0
	for writes := range history.Changes(state, prefix, upTo) {
		first := writes[0].Value
		if first.Revision <= after || first.WallMs < sinceMs {
			break
		}
		if list.items == limit || keys >= maxHistoryKeys {
			page.Next = first.Revision + 1
			break
		}
		if err := list.add(treeChange(writes, first.Revision <= from.Revision)); err != nil {
			return err
		}
		keys += len(writes)
	}
	list.send(w, &page)
	return nil
}

// queryTime returns a time in Unix milliseconds, or 0 if the query has none. A duration counts back
// from now, by the clock of this node.
func (c *call) queryTime(name string) (int64, error) {
	if !c.query.Has(name) {
		return 0, nil
	}
	if at, err := time.Parse(time.RFC3339, c.query.Get(name)); err == nil {
		return at.UnixMilli(), nil
	}
	ago, err := c.queryDuration(name, maxSince)
	if err != nil {
		return 0, invalid(name, "must be a duration such as 24h, or a time such as 2026-01-31T08:00:00Z")
	}
	return time.Now().Add(-ago).UnixMilli(), nil
}

func treeChange(writes []history.Write, partial bool) *wire.TreeChange {
	meta := metaOf(writes[0].Value)
	change := &wire.TreeChange{
		Revision: meta.Revision, At: meta.At, Author: meta.Author, Reason: meta.Reason,
		Token: meta.Token, Holder: meta.Holder, RequestID: meta.RequestID, Rollback: history.IsRollback(meta.Reason), Partial: partial,
	}
	for _, one := range writes {
		change.Keys = append(change.Keys, wire.ChangedKey{Key: one.Key, Action: action(one.Created, one.Value.Deleted), Version: one.Value.Version})
	}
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

// getDiff returns a page of the keys that differ between two revisions.
func (h *Handler) getDiff(w http.ResponseWriter, c *call) error {
	prefix, after, limit, pageErr := c.queryPage()
	from, hasFrom, fromErr := c.queryNumber("from")
	to, hasTo, toErr := c.queryNumber("to")
	values, valuesErr := c.queryFlag("values")
	if err := cmp.Or(pageErr, fromErr, toErr, valuesErr); err != nil {
		return err
	}
	if !hasFrom {
		return invalid("from", "is missing")
	}
	state, read, err := h.states.read(w, c)
	if err != nil {
		return err
	}
	if !hasTo {
		to = state.Revision()
	}
	if err := cmp.Or(checkRevisionIn("from", state, from), checkRevisionIn("to", state, to)); err != nil {
		return err
	}
	if err := c.startBuilding(); err != nil {
		return err
	}
	changes, err := history.Diff(state, prefix, after, from, to, limit+1)
	if err != nil {
		return goneProblem(err, state, prefix)
	}
	page, list := wire.Diff{Keys: []wire.KeyDiff{}, From: from, To: to, Read: read}, jsonList{call: c}
	for i, change := range changes {
		if i == limit || list.bytes >= maxListBytes {
			page.Next = changes[i-1].Key
			break
		}
		if err := list.add(keyDiff(change, values)); err != nil {
			return err
		}
	}
	list.send(w, &page)
	return nil
}

// checkRevisionIn is checkRevision for a revision in a field with another name.
func checkRevisionIn(field string, state *fsm.State, revision uint64) error {
	if revision > state.Revision() {
		return invalid(field, "is above the revision of the store, %d", state.Revision())
	}
	return checkRevision(state, revision)
}

// goneProblem explains a *history.GoneError. Its revision is the oldest one that would work.
func goneProblem(err error, state *fsm.State, prefix string) error {
	gone, ok := errors.AsType[*history.GoneError](err)
	if !ok {
		return err
	}
	return &problem{
		code: wire.CodeCompacted, detail: gone.Error(),
		facts: wire.Facts{Resource: prefix, Keys: gone.Keys, Revision: history.CompleteFrom(state, prefix).Revision},
	}
}

func keyDiff(change history.KeyChange, values bool) *wire.KeyDiff {
	side := func(v *fsm.Value) *wire.KeyVersion {
		if v == nil {
			return nil
		}
		version := &wire.KeyVersion{ValueMeta: metaOf(v)}
		if values {
			version.Value = wire.MakeValue(v.Data)
		}
		return version
	}
	return &wire.KeyDiff{Key: change.Key, Action: action(change.Old == nil, change.New == nil), Old: side(change.Old), New: side(change.New)}
}
