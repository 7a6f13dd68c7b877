package server

// A client may keep a connection only for the time when another node fails. Such a standby connection gives its place
// to any new one that would otherwise exceed a limit.

// SetStandby is for package httpapi, which knows whether c is a standby connection.
func (c *countedConn) SetStandby(is bool) {
	l := c.listener
	l.mu.Lock()
	defer l.mu.Unlock()
	if is && !c.hasLeft {
		l.standbys.add(c)
		c.from.standbys.add(c)
	} else {
		l.endStandby(c)
	}
}

// endStandby needs l.mu.
func (l *boundedListener) endStandby(conn *countedConn) {
	delete(l.standbys, conn)
	delete(conn.from.standbys, conn)
}

// connSet needs no initialization.
type connSet map[*countedConn]struct{}

func (s *connSet) add(conn *countedConn) {
	if *s == nil {
		*s = connSet{}
	}
	(*s)[conn] = struct{}{}
}

// any returns nil if s is empty.
func (s connSet) any() *countedConn {
	for conn := range s {
		return conn
	}
	return nil
}
