package cluster

import (
	"slices"
	"strings"

	"github.com/hashicorp/raft"
)

// The address in Raft's configuration is only used until a member has announced itself, and never
// changes, see addressBook. It has up to three words:
//
//	HOST:PORT [NAME [replica]]
//
// The name makes it unique. Raft refuses an address twice, even if its first owner has moved since.
//
// The last word keeps the leader from giving the member a vote. The configuration has no other place for
// that. So one entry decides on the member and its role, and every node knows both before it applies its log.
const replicaWord = "replica"

// configAddress returns the address with which j is added to servers.
func configAddress(j Joiner, servers []raft.Server) raft.ServerAddress {
	address := raft.ServerAddress(j.RaftAddress)
	switch {
	case j.Replica:
		address += raft.ServerAddress(" " + j.Name + " " + replicaWord)
	case slices.ContainsFunc(servers, func(s raft.Server) bool { return s.Address == address }):
		address += raft.ServerAddress(" " + j.Name)
	}
	return address
}

// joinedAt returns the host and port at which s joined.
func joinedAt(s raft.Server) raft.ServerAddress {
	address, _, _ := strings.Cut(string(s.Address), " ")
	return raft.ServerAddress(address)
}

// isReplica reports whether s has joined as a replica, and was not promoted since.
func isReplica(s raft.Server) bool {
	return s.Suffrage != raft.Voter && strings.HasSuffix(string(s.Address), " "+NameOf(s.ID)+" "+replicaWord)
}
