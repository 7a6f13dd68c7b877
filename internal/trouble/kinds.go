package trouble

import (
	"time"

	"github.com/hashicorp/go-hclog"
)

// Kind is a kind of condition.
type Kind struct {
	Name    string // in the metrics and the status; empty for the lines of a Logger
	Message string
	Advice  string
	level   hclog.Level
	quiet   time.Duration // replaces the constant for a condition that only rare requests meet
}

// The kinds. The manual leaves it to their messages and advice to explain them.
var (
	Connections = Kind{
		"connections", "new connections are refused",
		"Look for a client that leaks connections, or raise the limit.", hclog.Warn, 0,
	}
	Handshakes = Kind{
		"handshakes", "new connections are dropped, because the node has no processor time for their TLS handshakes",
		"This passes after a restart or an election. If it lasts, give the node more processors, update the clients, or let them reuse their connections.", hclog.Warn, 0,
	}
	Processor = Kind{
		"processor", "requests wait for a second or more, because the node has no processor time for them",
		"This passes after a restart or an election. If it lasts, give the node more processors, or stop other work on its machine.", hclog.Warn, 0,
	}
	Throttled = Kind{
		"throttled", "a principal is throttled",
		"Raise that limit of the principal with `fencekv access apply`. If it has no `rate` of its own, the space for request records is running out: finalize any upgrade, update its clients, or raise --max-requests and --max-size.", hclog.Warn, 0,
	}
	Member = Kind{
		"member", "this leader can't reach a member",
		"Start the member, and check the network to its --raft port.", hclog.Warn, 0,
	}
	Formation = Kind{
		"formation", "waiting for another node",
		"Start the nodes of --peers or --join, and check the network to them.", hclog.Info, 0,
	}
	Stray = Kind{
		"stray", "this node serves nobody: it is a cluster by itself, and another cluster has responded at its --peers or --join",
		"To keep this node's data, stop the other cluster, and start this node without --peers and --join. Then let the others join it. " +
			"The other cluster may be empty, so compare both with `fencekv status`, and back up the one that you give up. " +
			"To keep the other cluster instead, start this node with a new data directory and a join secret.", hclog.Error, 0,
	}
	OtherCluster = Kind{
		"other-cluster", "another cluster responds at the URL of a member, and may grant the same locks",
		"Back up the node there if it has data that this cluster lacks, and stop it. Remove the member, and let it join with a new data directory.", hclog.Error, 0,
	}
	LoopbackName = Kind{
		"loopback-name", "no other machine can reach this node, because the name in --http or --raft is a loopback address here; see /etc/hosts",
		"Give the name this machine's network address in /etc/hosts, and restart the node.", hclog.Warn, 0,
	}
	DNS = Kind{
		"dns", "the lookup of a member's name is slow or fails, so its last known addresses stay in use",
		"Check the name and this machine's name servers. Don't restart the node until then, because it would forget those addresses.", hclog.Warn, 30 * time.Second,
	}
	Snapshot = Kind{
		"snapshot", "no snapshot taken: the log grows until there is one",
		"Enlarge the volume or remove other files from it, and check the permissions of the data directory. Delete nothing there.", hclog.Error, 5 * time.Minute,
	}
	Backup = Kind{
		"backup", "a backup is due, but is put off",
		"Backups begin once the store has data and the node is up to date. After a restart, that takes a few seconds.", hclog.Info, 0,
	}
	Unrestored = Kind{
		"unrestored", "this node has backups of another cluster, and none was restored",
		"If this cluster replaces that one, run `fencekv restore DIR`, with --access if access control is on. " +
			"Otherwise move those files out of --backup-dir.", hclog.Warn, 0,
	}
	FreeSpace = Kind{
		"free-space", "can't measure the free space",
		"Check the file system of the data directory.", hclog.Warn, 0,
	}
	DiskFull = Kind{
		"disk-full", "the disk has no space for the log",
		"Enlarge the volume or its quota, or remove other files from it. Delete nothing in the data directory.", hclog.Error, 0,
	}
	FilesLost = Kind{
		"files-lost", "files of the data directory are gone or replaced: back up now",
		"Don't restart any node yet, because its memory may be the last copy. Run `fencekv backup FILE`, with --stale if there is no leader. " +
			"If the directory was only moved, move it back. The node repairs lost files of its log or snapshots by itself, unless the directory wal is gone. " +
			"If this condition stays, replace the node. If most voters have lost files, restore the backup into a new cluster.", hclog.Error, 0,
	}
	Differ = Kind{
		"differ", "the voters have applied the log differently, and no majority agrees",
		"Start all voters, so that a majority can stop the odd one. If this stays, back up each node with `fencekv backup --stale FILE`, and restore the right one into a new cluster.", hclog.Error, 0,
	}
	Memory = Kind{
		"memory", "--max-size does not fit this node's memory, so the node can be killed before the store is full",
		"Give the node seven times --max-size in memory, or lower --max-size on every node.", hclog.Warn, 0,
	}
	CatchUp = Kind{
		"catch-up", "a member needs another snapshot, because this leader can't keep the log until it has caught up",
		"Write less until the member has caught up, or give it a faster line or disk. If this leader lacks disk space, enlarge its volume.", hclog.Warn, time.Hour,
	}
	Expiry = Kind{
		"expiry", "expired credentials are not removed, because the clock of this node differs from those of most voters by more than an hour, or they don't respond",
		"Check the time service (NTP) on all nodes.", hclog.Warn, 0,
	}
	Clock = Kind{
		"clock", "this node's clock differs from those of most voters by more than a minute, so it checks credentials by their time, and hands over if it leads",
		"Check the time service (NTP) on this node.", hclog.Warn, 0,
	}
	Certificate = Kind{
		"certificate", "cannot use the new certificate; keeping the old one",
		"Correct the files. The node would not start with them.", hclog.Error, 0,
	}
	AuditLog = Kind{
		"audit-log", "can't write the audit log, so its lines go to the node's own log",
		"Check the directory of --audit-log, its mount, its free space and its permissions. The node needs no restart.", hclog.Error, 0,
	}
	AuditGap = Kind{
		"audit-gap", "lines of the audit log were dropped in the last ten minutes",
		"Check the space and speed of the disk of --audit-log, or the program that reads it.", hclog.Error, 0,
	}
	Profiles = Kind{
		"profiles", "can't serve profiles",
		"Free the port of --pprof, or choose another one.", hclog.Warn, 0,
	}
	Canaries = Kind{
		"canaries", "the record of a service's canary can't be stored",
		"If the error names a quota or the size of the store, free space or raise that limit. Until then, a write may reach all instances untried. " +
			"If a write has failed in the service, later ones wait instead, and only --now and the rollback pass. " +
			"A missing token or right stops mattering once the upgrade is finalized.", hclog.Warn, 0,
	}
	Logins = Kind{
		"logins", "logins are refused",
		"Compare the token with `fencekv access issuer ls`. Keys that were given with --keys don't follow a rotation.", hclog.Warn, time.Hour,
	}
	Issuer = Kind{
		"issuer", "can't get the keys of an issuer, so the last good ones stay in use",
		"Check the issuer, the network to it and its --ca.", hclog.Warn, time.Hour,
	}
	SignOn = Kind{
		"sign-on", "people can't sign in",
		"Check the provider, the network to it, and this node's --client-secrets-file.", hclog.Warn, time.Hour,
	}
	NameClaim = Kind{
		"name-claim", "the claim for names is ignored, so `access revoke` may not find people by it",
		"Let the provider send the claim, or choose another --name-claim. An email counts only if it is verified.", hclog.Warn, time.Hour,
	}
)

// Kinds returns all kinds.
func Kinds() []Kind {
	return []Kind{Connections, Handshakes, Processor, Throttled, Member, Formation, Stray, OtherCluster, LoopbackName, DNS, Snapshot, Backup, Unrestored, FreeSpace, DiskFull, FilesLost, Differ, Memory, CatchUp, Expiry, Clock, Certificate, AuditLog, AuditGap, Profiles, Canaries, Logins, Issuer, SignOn, NameClaim}
}

// IsSplit reports whether the named kind means that there are two clusters in the place of one.
func IsSplit(name string) bool { return name == Stray.Name || name == OtherCluster.Name }
