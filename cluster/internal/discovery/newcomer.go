package discovery

import (
	"context"
	"encoding/json"

	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/cluster/internal/roster"
)

// announceThrough asks a member where all members are, and announces this node to them. It is for a
// newcomer: a node whose log does not list it yet, and may list nobody. If a newcomer has moved, the
// leader sends that log to the old address.
//
// The addresses are only hints, so they don't go into the address book.
func (a *Announcer) announceThrough(member raftfix.Server) {
	ctx, cancel := context.WithTimeout(a.Life.Ctx, roster.PresenceLimit)
	defer cancel()
	addresses := map[raftfix.ServerID]raftfix.ServerAddress{member.ID: member.Address} // if the call fails
	response, err := a.Peers.Call(ctx, member, roster.MethodAddresses, nil)
	if err == nil {
		err = json.Unmarshal(response, &addresses)
	}
	if err != nil {
		a.Log.Debug("ask for addresses", "member", member.ID, "error", err)
	}
	var others []raftfix.Server
	for id, address := range addresses {
		if id != a.Members.Self && a.Members.Expects(id) {
			others = append(others, raftfix.Server{ID: id, Address: address})
		}
	}
	a.announceTo(others, roster.EncodeMember(a.OwnRecord()))
}

// ServeAddresses tells a newcomer where the members are.
func (a *Announcer) ServeAddresses() ([]byte, error) {
	addresses := map[raftfix.ServerID]raftfix.ServerAddress{}
	for _, s := range a.Members.Servers() {
		addresses[s.ID] = a.Peers.Address(s)
	}
	return json.Marshal(addresses)
}
