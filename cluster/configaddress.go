package cluster

import (
	"slices"
	"strings"

	"github.com/hashicorp/raft"
)

// The address in Raft's configuration is only used until a member has announced itself, and never
// changes, see addressBook. It has up to two words:
//
//	HOST:PORT [NAME]
//
// The name makes it unique. Raft refuses an address twice, even if its first owner has moved since.

// configAddress returns the address with which j is added to servers.
func configAddress(j Joiner, servers []raft.Server) raft.ServerAddress {
	address := raft.ServerAddress(j.RaftAddress)
	if slices.ContainsFunc(servers, func(s raft.Server) bool { return s.Address == address }) {
		address += raft.ServerAddress(" " + j.Name)
	}
	return address
}

// joinedAt returns the host and port at which s joined.
func joinedAt(s raft.Server) raft.ServerAddress {
	address, _, _ := strings.Cut(string(s.Address), " ")
	return raft.ServerAddress(address)
}
