package fsm_test

import (
	"maps"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/fsm"
)

// The model's rules for work that continues in later entries. It has no TaskServe, and always serves all
// waiters at once. TestSweepsKeepPromises compares the result. No history has enough for a TaskCleanUp.

const afterAllNames = "\xff"

func (m *model) findSweep(task fsm.Task, prefix string) int {
	return slices.IndexFunc(m.sweeps, func(s fsm.Sweep) bool { return s.Task == task && s.Prefix == prefix })
}

// awaitsSweep reports whether a task has yet to reach name.
func (m *model) awaitsSweep(task fsm.Task, prefix, name string) bool {
	i := m.findSweep(task, prefix)
	return i >= 0 && name >= m.sweeps[i].From
}

func (m *model) stopSweep(task fsm.Task, prefix string) {
	if i := m.findSweep(task, prefix); i >= 0 {
		m.sweeps = slices.Delete(m.sweeps, i, i+1)
	}
}

func (m *model) startSweep(task fsm.Task, prefix string) {
	if i := m.findSweep(task, prefix); i >= 0 {
		m.sweeps[i].Again = true
		m.advanceSweep(m.sweeps[i])
	} else {
		m.advanceSweep(fsm.Sweep{Task: task, Prefix: prefix, From: prefix})
	}
}

// advanceSweep does one stride. The model counts and schedules nothing in advance, so most tasks only move on.
func (m *model) advanceSweep(s fsm.Sweep) {
	to := afterAllNames
	for _, names := range m.namesOf(s.Task) {
		names = slices.DeleteFunc(names, func(name string) bool { return name < s.From || !strings.HasPrefix(name, s.Prefix) })
		slices.Sort(names)
		if names = slices.Compact(names); m.header.Level >= fsm.Level3 && len(names) > fsm.Stride(s.Task) {
			to = min(to, names[fsm.Stride(s.Task)])
		}
	}
	if s.Task == fsm.TaskEndRevoked {
		m.endRevoked(func(name string) bool { return s.From <= name && name < to })
	}
	m.stopSweep(s.Task, s.Prefix)
	if s.From = to; to != afterAllNames {
		m.sweeps = append(m.sweeps, s)
	} else if s.Again {
		m.sweeps = append(m.sweeps, fsm.Sweep{Task: s.Task, Prefix: s.Prefix, From: s.Prefix})
	}
}

// namesOf returns what a task goes through. A stride takes only so many of each list.
func (m *model) namesOf(task fsm.Task) [][]string {
	var existing, deleted, locked, queues, waits []string
	for key, e := range m.entries {
		if e.Now.Deleted {
			deleted = append(deleted, key)
		} else {
			existing = append(existing, key)
		}
	}
	for resource, f := range m.fences {
		if f.Lock != nil {
			locked = append(locked, resource)
		}
	}
	for _, w := range m.waiters {
		queues, waits = append(queues, w.Resource), append(waits, nameOf(w.Resource, w.RequestID))
	}
	switch {
	case task == fsm.TaskCountKeys:
		return [][]string{existing, deleted}
	case task == fsm.TaskCountLocks:
		return [][]string{slices.Collect(maps.Keys(m.fences)), queues, slices.Collect(maps.Keys(m.lifetimes))}
	case task == fsm.TaskReschedule:
		return [][]string{slices.Collect(maps.Keys(m.retained))}
	case m.header.AccessControl:
		return [][]string{locked, waits}
	}
	return nil
}

// sweepPolicy starts and stops the sweeps that follow from the change of a policy.
func (m *model) sweepPolicy(old, p fsm.Policy) {
	follow := func(task fsm.Task, before, after int64) {
		if after == 0 {
			m.stopSweep(task, p.Prefix)
		} else if before == 0 {
			m.startSweep(task, p.Prefix)
		}
	}
	if p.MaxBytes+p.MaxKeys == 0 {
		m.stopSweep(fsm.TaskCountLocks, p.Prefix)
	}
	follow(fsm.TaskCountKeys, old.RetentionMs+old.MaxBytes+old.MaxKeys, p.RetentionMs+p.MaxBytes+p.MaxKeys)
	follow(fsm.TaskCountLocks, old.MaxBytes+old.MaxKeys, p.MaxBytes+p.MaxKeys)
	if old.RetentionMs != p.RetentionMs {
		m.startSweep(fsm.TaskReschedule, p.Prefix)
	}
}
