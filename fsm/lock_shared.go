package fsm

import (
	"strconv"
	"strings"
)

// A rollout holds the lock of its prefix for minutes, so that deployments and other rollouts wait for it. From Level8
// on, it can share that lock with the writers of single keys:
//
//  1. The lock is shared while its principal also holds the lock that SharingLock names.
//  2. To a key, a shared lock is no lock. The key can be locked, get a TTL and expire.
//  3. Prefixes still wait. Those waiters keep nobody from a key, because they can't be served before the rollout ends.
//
// The lock of a key makes the rollout's token stale on that key, as always. But a TTL leaves no fence, and the fence of
// a deleted key is forgotten. So whoever shares a lock must put a condition on each key that it writes later.

const sharingFolder = "@shared/"

// SharingLock returns the resource whose lock shares the lock of a prefix, if that has the token.
func SharingLock(prefix string, token uint64) string {
	return rolloutsPrefix + prefix + sharingFolder + strconv.FormatUint(token, 10)
}

// isShared reports whether f has a lock, and that is shared.
func (s *State) isShared(f *Fence) bool {
	if s.level < Level8 || f.Lock == nil || !isPrefix(f.Resource) {
		return false
	}
	if f.Lock.Mode != ModeIssue { // older tokens of the prefix would still be valid, and their holders share nothing
		return false
	}
	sharing := s.storedFence(SharingLock(f.Resource, f.Lock.Token))
	return sharing != nil && sharing.Lock != nil && sharing.lockToken().Principal == f.lockToken().Principal
}

// isUnderSharedLock reports whether resource is a key, and a shared lock covers it.
func (s *State) isUnderSharedLock(resource string) bool {
	if isPrefix(resource) {
		return false
	}
	for r := range covering(resource) {
		if _, locked := s.locked.Get(r); locked {
			return s.isShared(s.storedFence(r))
		}
	}
	return false
}

// serveSharers follows the grant of a resource. If that shares a lock, the waiters for its keys need wait no longer.
func (d *draft) serveSharers(resource string) {
	rest, isOfRollout := strings.CutPrefix(resource, rolloutsPrefix)
	if !isOfRollout {
		return
	}
	prefix, isSharing := strings.CutSuffix(folderOf(rest), sharingFolder)
	if f := d.s.storedFence(prefix); isSharing && f != nil && d.s.isShared(f) {
		d.serveQueues(prefix)
	}
}
