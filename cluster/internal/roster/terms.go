package roster

import (
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/fencekv/fencekv/cluster/internal/lifetime"
	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/cluster/transport"
)

// askAllEvery says how often all voters are asked at once, to find the nearest ones again.
const askAllEvery = 128

// TermPoll asks the voters for their terms. A majority is enough, so it begins with the voters that
// answered first the last time. It asks the others as soon as one of those fails or is late.
type TermPoll struct {
	Life  *lifetime.Lifetime
	Peers *Peers
	Self  raftfix.ServerID
	Late  time.Duration // when the others are asked

	polls   atomic.Uint64
	nearest atomic.Pointer[[]raftfix.ServerID]
}

// Confirms reports whether a majority of the voters among servers has the given term. Only answers
// to questions of this call count. This node counts without a question: the caller checks its term.
// It waits for a slow voter until ended is closed.
func (p *TermPoll) Confirms(servers []raftfix.Server, term uint64, ended <-chan struct{}) bool {
	others, needed := p.otherVoters(servers)
	if needed == 0 {
		return true
	}
	answers := make(chan raftfix.ServerID, len(others)) // empty unless the voter confirms
	asked := make([]transport.Pending, 0, len(others))
	defer func() {
		for _, question := range asked {
			question.Abandon(ErrNoQuorum)
		}
	}()
	askUpTo := func(count int) {
		for _, voter := range others[len(asked):min(count, len(others))] {
			asked = append(asked, p.ask(voter, term, answers))
		}
	}
	timer := time.NewTimer(p.Late)
	defer timer.Stop()
	askUpTo(needed)
	if p.polls.Add(1)%askAllEvery == 1 {
		askUpTo(len(others))
	}
	var confirmed []raftfix.ServerID
	for open := len(others); open > 0; {
		select {
		case id := <-answers:
			open--
			if id == "" {
				askUpTo(len(others))
			} else if confirmed = append(confirmed, id); len(confirmed) == needed {
				p.nearest.Store(&confirmed)
				return true
			}
		case <-timer.C:
			askUpTo(len(others))
		case <-ended:
			return false
		case <-p.Life.Ctx.Done():
			return false
		}
	}
	return false
}

// otherVoters returns the voters except this node, nearest first, and how many of them a majority needs.
func (p *TermPoll) otherVoters(servers []raftfix.Server) (others []raftfix.Server, needed int) {
	others = make([]raftfix.Server, 0, len(servers))
	nearest, own := p.nearest.Load(), 0
	for _, s := range servers {
		switch {
		case s.Suffrage != raftfix.Voter:
		case s.ID == p.Self:
			own = 1
		case nearest != nil && slices.Contains(*nearest, s.ID):
			others = slices.Insert(others, 0, s)
		default:
			others = append(others, s)
		}
	}
	return others, (len(others)+own)/2 + 1 - own
}

func (p *TermPoll) ask(voter raftfix.Server, term uint64, answers chan<- raftfix.ServerID) transport.Pending {
	return p.Peers.Start(voter, MethodTerm, nil, func(reply []byte, err error) {
		if theirs, err := decodeNumber(reply, err); err == nil && theirs == term {
			answers <- voter.ID
		} else {
			answers <- ""
		}
	})
}

// ErrNoQuorum means that a poll has failed.
var ErrNoQuorum = errors.New("no quorum confirmed the term")
