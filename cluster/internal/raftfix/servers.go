package raftfix

import (
	"slices"
	"strings"

	"github.com/hashicorp/raft"
)

// Servers returns the members in Raft's newest configuration.
func (g *Raft) Servers() []raft.Server {
	if r := g.raft.Load(); r != nil {
		return r.GetConfiguration().Configuration().Servers
	}
	return nil
}

// ServerIDs returns the IDs of servers. It is never nil, because it ends up in JSON.
func (g *Raft) ServerIDs() []string {
	ids := []string{}
	for _, s := range g.Servers() {
		ids = append(ids, string(s.ID))
	}
	return ids
}

// Voters returns the servers that have a vote. The caller may change the slice.
func (g *Raft) Voters() []raft.Server {
	return slices.DeleteFunc(slices.Clone(g.Servers()), func(s raft.Server) bool { return s.Suffrage != raft.Voter })
}

// Has reports whether id is one of the servers.
func (g *Raft) Has(id raft.ServerID) bool { return Lists(g.Servers(), id) }

// Lists reports whether id is among servers.
func Lists(servers []raft.Server, id raft.ServerID) bool {
	return slices.ContainsFunc(servers, func(s raft.Server) bool { return s.ID == id })
}

// Named returns the server of the node with this name.
func (g *Raft) Named(name string) (raft.Server, bool) {
	for _, s := range g.Servers() {
		if NameOf(s.ID) == name {
			return s, true
		}
	}
	return raft.Server{}, false
}

// OtherLeader returns the leader as Raft knows it, if that is another node.
func (g *Raft) OtherLeader() (raft.Server, bool) {
	r := g.raft.Load()
	if r == nil {
		return raft.Server{}, false
	}
	address, id := r.LeaderWithID()
	if id == "" || id == g.Self {
		return raft.Server{}, false
	}
	return raft.Server{ID: id, Address: address}, true
}

// IsReplica reports whether the member id is a replica.
func (g *Raft) IsReplica(id raft.ServerID) bool {
	return slices.ContainsFunc(g.Servers(), func(s raft.Server) bool { return s.ID == id && IsReplica(s) })
}

// Majority asks all servers at once, and reports whether more than half of them say yes. It waits
// no longer than it takes to know that. Otherwise, yes is how many did.
func Majority(servers []raft.Server, ask func(raft.Server) bool) (yes int, reached bool) {
	answers := make(chan bool, len(servers))
	for _, s := range servers {
		go func() { answers <- ask(s) }()
	}
	for range servers {
		if <-answers {
			yes++
		}
		if yes > len(servers)/2 {
			return yes, true
		}
	}
	return yes, false
}

// NameOf returns the node's name from its server ID. Names may contain dashes, instance IDs do not.
func NameOf(id raft.ServerID) string {
	if dash := strings.LastIndexByte(string(id), '-'); dash >= 0 {
		return string(id[:dash])
	}
	return string(id)
}

// The address in Raft's configuration is only used until a member has announced itself, and never
// changes, see roster.AddressBook. It has up to three words:
//
//	HOST:PORT [NAME [replica]]
//
// The name makes it unique. Raft refuses an address twice, even if its first owner has moved since.
//
// The last word keeps the leader from giving the member a vote. The configuration has no other place for
// that. So one entry decides on the member and its role, and every node knows both before it applies its log.
const replicaWord = "replica"

// ConfigAddress returns the address with which the named node at hostPort is added to servers.
func ConfigAddress(name, hostPort string, replica bool, servers []raft.Server) raft.ServerAddress {
	address := raft.ServerAddress(hostPort)
	switch {
	case replica:
		address += raft.ServerAddress(" " + name + " " + replicaWord)
	case slices.ContainsFunc(servers, func(s raft.Server) bool { return s.Address == address }):
		address += raft.ServerAddress(" " + name)
	}
	return address
}

// JoinedAt returns the host and port at which s joined.
func JoinedAt(s raft.Server) raft.ServerAddress {
	address, _, _ := strings.Cut(string(s.Address), " ")
	return raft.ServerAddress(address)
}

// IsReplica reports whether s has joined as a replica, and was not promoted since.
func IsReplica(s raft.Server) bool {
	return s.Suffrage != raft.Voter && strings.HasSuffix(string(s.Address), " "+NameOf(s.ID)+" "+replicaWord)
}
