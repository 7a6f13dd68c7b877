package wire

// Exit codes of the command line.
const (
	ExitOK               = 0
	ExitUsage            = 1 // wrong usage, or a problem on this machine
	ExitServer           = 2 // a problem of the server or the network
	ExitNotFound         = 3
	ExitRevisionMismatch = 4 // the store is not in the state that the caller expected
	ExitStaleOwner       = 5 // the caller's token or lease is not valid here
	ExitLockHeld         = 6 // somebody else has the lock, or the wait is over
	ExitUnknown          = 7 // the request may or may not have taken effect
	ExitWarning          = 8 // fencekv doctor has warnings, but no check fails
	ExitRollout          = 9 // the consumers have refused a change, its rollout is stuck, or they lack an urgent write
)
