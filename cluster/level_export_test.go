package cluster

// FoundAt makes the node found its store at a level, as if a peer knew no higher one.
func (n *Node) FoundAt(level uint64) { n.members.FoundingLevel.Store(level) }
