//go:build linux

package network

import (
	"time"

	"github.com/fencekv/fencekv/test/kit/proxy"
)

// fault is a row of the table. It gives two cases for each front: one with a quiet client, and one
// with a client that has just made many calls at once.
type fault struct {
	name        string
	fronts      []front
	plaintext   bool // even the quiet client has no TLS
	needsTLS    bool // even the busy client has TLS
	registers   bool // the client also has a registration, which must never expire
	onlyQuiet   bool // the busy case runs only with -busy, to save time
	onlyUnlucky bool // it needs unluckyProxy, because a real one soon stops using a node that hangs
	issuingCA   bool // the client trusts a CA that is no root
	likeApache  bool // the proxy refuses an escaped slash in a path

	before func(*site)        // happens before the client starts
	strike func(*site)        // happens while it runs
	check  func(*trial) error // default: keepsPromise
}

const (
	slowLookup = 5 * time.Second // as if the first of two name servers were silent
	never      = time.Hour
)

var everyFront = []front{listedNodes, oneName, oneProxy}

var faults = []fault{
	{name: "a node hangs", fronts: everyFront, strike: hangNode},
	{name: "a node hangs under a registration", fronts: []front{oneProxy}, registers: true, strike: hangNode},
	{name: "a node is down", fronts: []front{oneProxy}, registers: true, onlyQuiet: true, strike: killNode},
	{name: "a host vanishes", fronts: []front{listedNodes, oneName}, onlyQuiet: true, strike: func(s *site) { s.nodes[0].Block() }},
	{name: "NAT forgets its connections", fronts: everyFront, strike: func(s *site) { s.atEntrances((*proxy.Port).Forget) }},
	{name: "a middlebox stalls its connections", fronts: everyFront, strike: func(s *site) { s.atEntrances((*proxy.Port).Stall) }},
	{
		name: "only the proxy responds", fronts: []front{oneProxy}, onlyQuiet: true, onlyUnlucky: true, check: dialsSeldom,
		strike: func(s *site) {
			s.nodes[0].Hang()
			s.nodes[1].Down()
			s.nodes[2].Down()
		},
	},
	{
		name: "lookups are slow from the start", fronts: []front{oneName, threeNames, fiveNames}, plaintext: true, onlyQuiet: true, check: starts,
		before: func(s *site) { s.resolve(proxy.Record{Addresses: hostsOf(s.entrances), Delay: slowLookup}) },
	},
	{
		name: "DNS fails and connections break", fronts: []front{oneName, namedProxy}, needsTLS: true, onlyQuiet: true,
		strike: func(s *site) {
			s.resolve(proxy.Record{Code: proxy.ServerFailure})
			s.atEntrances((*proxy.Port).Reset)
		},
	},
	{
		name: "DNS is silent and a node is down", fronts: []front{oneName}, needsTLS: true, onlyQuiet: true,
		strike: func(s *site) {
			s.resolve(proxy.Record{Delay: never})
			killNode(s)
		},
	},
	{
		name: "a late answer has the new address", fronts: []front{oneName}, needsTLS: true, onlyQuiet: true, check: resumes,
		before: func(s *site) { s.resolve(proxy.Record{Addresses: hostsOf(s.nodes[:1])}) },
		strike: func(s *site) {
			s.resolve(proxy.Record{Addresses: hostsOf(s.nodes[1:2]), Delay: slowLookup})
			killNode(s)
		},
	},
	{
		name: "DNS fails without TLS", fronts: []front{oneName}, plaintext: true, onlyQuiet: true, check: avoidsOldAddresses,
		strike: func(s *site) { s.resolve(proxy.Record{Code: proxy.ServerFailure}) },
	},
	{
		name: "the name is deleted", fronts: []front{oneName}, needsTLS: true, onlyQuiet: true, check: avoidsOldAddresses,
		strike: func(s *site) { s.resolve(proxy.Record{Code: proxy.NoSuchName}) },
	},
	{
		name: "a firewall hides the leader", fronts: []front{oneProxy}, onlyQuiet: true, check: neverWaits,
		before: func(s *site) {
			leader := s.newPort()
			leader.Block()
			s.leader.Store(s.urlOf(leader))
		},
	},
	{name: "only the issuing CA is trusted", fronts: []front{oneName}, needsTLS: true, onlyQuiet: true, issuingCA: true, check: works},
	{name: "the proxy is like Apache", fronts: []front{oneProxy}, onlyQuiet: true, onlyUnlucky: true, likeApache: true, check: works},
}

// Clients begin at the first node, so that is the one that fails.
func hangNode(s *site) { s.nodes[0].Hang() }
func killNode(s *site) { s.nodes[0].Down() }
