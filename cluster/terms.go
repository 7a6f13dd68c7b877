package cluster

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/cluster/transport"
)

// askAllEvery says how often all voters are asked at once, to find the nearest ones again.
const askAllEvery = 128

// termPoll asks the voters for their terms. A majority is enough, so it begins with the voters that
// answered first the last time. It asks the others as soon as one of those fails or is late.
type termPoll struct {
	life  *lifetime
	peers *peers
	self  raft.ServerID
	late  time.Duration // when the others are asked
	limit time.Duration // for all answers

	polls   atomic.Uint64
	nearest atomic.Pointer[[]raft.ServerID]
}

// confirms reports whether a majority of the voters among servers has the given term. Only answers
// to questions of this call count. This node counts without a question: the caller checks its term.
func (p *termPoll) confirms(servers []raft.Server, term uint64) bool {
	others, needed := p.otherVoters(servers)
	if needed == 0 {
		return true
	}
	answers := make(chan raft.ServerID, len(others)) // empty unless the voter confirms
	asked := make([]transport.Pending, 0, len(others))
	defer func() {
		for _, question := range asked {
			question.Abandon(errNoQuorum)
		}
	}()
	askUpTo := func(count int) {
		for _, voter := range others[len(asked):min(count, len(others))] {
			asked = append(asked, p.ask(voter, term, answers))
		}
	}
	timer, late := time.NewTimer(p.late), false
	defer timer.Stop()
	askUpTo(needed)
	if p.polls.Add(1)%askAllEvery == 1 {
		askUpTo(len(others))
	}
	var confirmed []raft.ServerID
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
			if late {
				return false
			}
			late = true
			timer.Reset(p.limit)
			askUpTo(len(others))
		case <-p.life.ctx.Done():
			return false
		}
	}
	return false
}

// otherVoters returns the voters except this node, nearest first, and how many of them a majority needs.
func (p *termPoll) otherVoters(servers []raft.Server) (others []raft.Server, needed int) {
	others = make([]raft.Server, 0, len(servers))
	nearest, own := p.nearest.Load(), 0
	for _, s := range servers {
		switch {
		case s.Suffrage != raft.Voter:
		case s.ID == p.self:
			own = 1
		case nearest != nil && slices.Contains(*nearest, s.ID):
			others = slices.Insert(others, 0, s)
		default:
			others = append(others, s)
		}
	}
	return others, (len(others)+own)/2 + 1 - own
}

func (p *termPoll) ask(voter raft.Server, term uint64, answers chan<- raft.ServerID) transport.Pending {
	return p.peers.start(voter, methodTerm, nil, func(reply []byte, err error) {
		if theirs, err := decodeNumber(reply, err); err == nil && theirs == term {
			answers <- voter.ID
		} else {
			answers <- ""
		}
	})
}
