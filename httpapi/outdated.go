package httpapi

import (
	"context"
	"fmt"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// Watches and long polls wait for changes, so they must not stay at a node that gets none. The node sends
// them away with codes after which clients try another one.
const (
	// maxLag is the age at which a node is outdated. If it knows a leader, other nodes are likely to be
	// current, so its watches end at once.
	maxLag = 5 * time.Second
	// maxLeaderSilence is the age at which they end if it knows none. There may be no better node then.
	maxLeaderSilence = 15 * time.Second
)

// checkAge returns why callers should not wait for changes at this node any longer, or nil.
func (s *watches) checkAge() *problem {
	age := s.node.Age()
	if age < maxLag {
		return nil
	}
	if leader, _ := s.node.Leader(); leader.Name != "" {
		return &problem{code: wire.CodeNotReady, detail: fmt.Sprintf("the node has not been up to date for %s or longer", maxLag)}
	}
	if age >= maxLeaderSilence {
		return &problem{code: wire.CodeNoLeader, detail: "the node has lost contact with the leader"}
	}
	return nil
}

// untilAgeCheck returns when to call checkAge again. At a healthy node that is rarely.
func (s *watches) untilAgeCheck() time.Duration {
	return max(maxLag-s.node.Age(), time.Second)
}

// catchUp gives an outdated node a moment to become current. A read would wait much longer, while the
// caller could be served by another node.
func (s *watches) catchUp(ctx context.Context) error {
	if s.node.Age() < maxLag {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, catchUpTime)
	defer cancel()
	_, err := s.node.Read(ctx)
	return err
}
