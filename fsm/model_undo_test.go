package fsm_test

import (
	"bytes"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/fsm"
)

// The model's rules for the room that quotas leave to undo a change.

// isUndo reports whether c is a rollback whose puts under prefix all write what their key had before its last change.
func (m *model) isUndo(c *fsm.Command, prefix string, changes []change) bool {
	txn, ok := c.Op.(*fsm.Txn)
	return ok && txn.Rollback && !slices.ContainsFunc(changes, func(one change) bool {
		if one.put == nil || !covers(prefix, one.key) {
			return false
		}
		v := m.valueBeforeLastChange(one.key)
		return v == nil || v.Deleted || v.Leased || v.ContentType != one.put.ContentType || !bytes.Equal(v.Data, one.put.Value)
	})
}

func (m *model) valueBeforeLastChange(key string) *fsm.Value {
	if e := m.entries[key]; e != nil {
		for _, v := range m.values(e) {
			if v.Revision < m.treeChanged(e).Revision {
				return v
			}
		}
	}
	return nil
}

// spareRule takes their spares from the changes under each quota that would have too many.
func (m *model) spareRule(c *fsm.Command, changes []change, passes []tokenOwner) {
	if len(m.spare) == 0 {
		return
	}
	var full []string
	for _, p := range m.policies {
		before, after := m.usage(p.Prefix), fsm.Usage{}
		m.trial(c, changes, passes, func() { after = m.usage(p.Prefix) })
		unseen := m.usageOf(p.Prefix, func(key string) bool { return m.awaitsSweep(fsm.TaskCountKeys, p.Prefix, key) })
		room := p.MaxBytes + max(p.MaxBytes, before.Bytes-unseen.Bytes) + unseen.SpareBytes
		if p.MaxBytes > 0 && after.SpareBytes > max(before.SpareBytes, room) {
			full = append(full, p.Prefix)
		}
	}
	for _, prefix := range full {
		m.dropSpares(prefix)
	}
}

// dropSpares lets the puts under prefix keep no spare, and reports whether that is news.
func (m *model) dropSpares(prefix string) (news bool) {
	for key, keeps := range m.spare {
		if keeps && strings.HasPrefix(key, prefix) {
			m.spare[key], news = false, true
		}
	}
	return news
}
