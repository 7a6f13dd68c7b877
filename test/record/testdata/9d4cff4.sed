# With short timeouts, a busy machine may elect a leader that the member knows.
/^func TestLeaderJoinedWhileDown/,$ s/, "--raft-rtt", "4ms"//
