package trouble

import "github.com/hashicorp/go-hclog"

// Kind is a kind of condition.
type Kind struct {
	Name    string // in the metrics and the status; empty for the lines of a Logger
	Message string
	Advice  string
	level   hclog.Level
}

// The kinds. docs/logs.md lists them.
var (
	Connections = Kind{
		"connections", "new connections are refused",
		"Look for a client that leaks connections, or raise the limit.", hclog.Warn,
	}
	Member = Kind{
		"member", "this leader can't reach a member",
		"Start the member, and check the network to its --raft port.", hclog.Warn,
	}
	Formation = Kind{
		"formation", "waiting for another node",
		"Start the nodes of --peers or --join, and check the network to them.", hclog.Info,
	}
	Snapshot = Kind{
		"snapshot", "no snapshot taken: the log grows until there is one",
		"Check the space and permissions of the data directory.", hclog.Error,
	}
	FreeSpace = Kind{
		"free-space", "can't measure the free space",
		"Check the file system of the data directory.", hclog.Warn,
	}
	Expiry = Kind{
		"expiry", "expired credentials are not removed, because the clock of this node differs from those of most voters by more than an hour, or they don't answer",
		"Check the time service (NTP) on all nodes.", hclog.Warn,
	}
	Certificate = Kind{
		"certificate", "cannot use the new certificate; keeping the old one",
		"Correct the files. The node would not start with them.", hclog.Error,
	}
)

// Kinds returns all kinds.
func Kinds() []Kind {
	return []Kind{Connections, Member, Formation, Snapshot, FreeSpace, Expiry, Certificate}
}
