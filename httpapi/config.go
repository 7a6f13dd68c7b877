package httpapi

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/cluster/watch"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/admit"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/sys/memory"
)

// Node is the part of *cluster.Node that this package uses. Its errors are an
// *fsm.InvalidError, a *cluster.Error or an error of package watch, and may be wrapped.
type Node interface {
	Propose(ctx context.Context, patience time.Duration, c *fsm.Command) (fsm.Decision, error)
	StartPropose(deadline time.Time, c *fsm.Command, done func(*fsm.Decision, error)) cluster.Call
	StartRead(deadline time.Time, done func(*fsm.State, error)) cluster.Call
	Await(ctx context.Context, resource, requestID string) (fsm.Decision, error)
	Read(ctx context.Context) (*fsm.State, error)
	Ready(ctx context.Context) error
	Stale() (*fsm.State, time.Duration)
	Age() time.Duration
	Access() *fsm.Access
	HasSchema(key string) bool
	Watch(ctx context.Context, prefix string, after uint64) (*watch.Watcher, error)
	WatchListed(ctx context.Context, prefix string, after uint64) (*watch.Watcher, error)
	Recent(after, upTo uint64) ([]*watch.Event, bool)
	Settings() fsm.Settings
	RequestWindow() time.Duration
	IsLeader() bool
	Leader() (cluster.Peer, bool)
	WhileLeads(ctx context.Context, leader string) (context.Context, context.CancelFunc)
	DialHTTP(ctx context.Context, member string) (net.Conn, error)
	Status() cluster.Status
	Members() []cluster.MemberStatus
	VoterURLs() []string
	Join(ctx context.Context, j cluster.Joiner, by fsm.Who) (cluster.Joined, error)
	Remove(ctx context.Context, name string, by fsm.Who) error
	Transfer(ctx context.Context, name string) error
	Restore(ctx context.Context, image io.Reader, o cluster.RestoreOrder) (fsm.Decision, error)
	Forecast(ctx context.Context, image io.Reader, o cluster.RestoreOrder) (*fsm.Restoration, error)
	Hello() cluster.Hello
	BackupStatus() *cluster.BackupStatus
	BackupProtection() cluster.BackupProtection
	CheckDownload(ctx context.Context, state *fsm.State, disk string) error
	Metrics() []prometheus.Collector
}

var _ Node = (*cluster.Node)(nil)

// Config configures a Handler.
type Config struct {
	Node   Node         // required
	Logger hclog.Logger // default: discards everything

	// DroppedLogLines returns how many log lines the process has dropped. Default: none.
	DroppedLogLines func() uint64

	// CertificateEnds says when the certificate of a port ends. The ports are called http and raft, like
	// their flags. Default: there are none.
	CertificateEnds map[string]func() time.Time

	// Metrics are served in addition to those of the node and the handler. Default: none.
	Metrics []prometheus.Collector

	// SettingProblems returns those that the status shows. Default: none.
	SettingProblems func() []wire.SettingProblem

	// AuditLog takes the lines of the audit log. Default: there is none.
	AuditLog AuditLog
	// AuditReads are the prefixes of the keys whose reads are logged. The empty one covers all keys. Default: none.
	AuditReads []string
	// LogRead takes the lines about those reads, and is required with them. It must not wait.
	LogRead func(line []byte)
	// LogWrite takes the lines about changes of those keys. It must not wait. Default: they are not logged.
	LogWrite func(line []byte)

	// Hosts are more names under which clients reach the node, such as that of a load balancer.
	// Default: only loopback and the addresses of the members.
	Hosts []string
	// OwnHosts are more names of this node alone, beside the one in its URL. Default: none.
	OwnHosts []string
	// IsCertified reports whether the node's certificate has a name, which then counts like one of Hosts.
	// Default: there is no certificate.
	IsCertified func(host string) bool

	// TrustedProxies are the networks of proxies that name their client in X-Forwarded-For. Limits and logs
	// then use that address. Default: none.
	TrustedProxies []netip.Prefix

	// RequireAccess refuses clients while access control is off, because strangers can reach the node.
	RequireAccess bool
	// Insecure says that strangers can reach the node, and that its operator runs it without TLS or access
	// control. It is shown in the status and the metrics.
	Insecure bool

	// RevocationLimit is how long a node that is not current still accepts credentials. They may have been
	// revoked since. Default: forever.
	RevocationLimit time.Duration

	// ClientSecret returns the secret that a provider of sign-on has given to a client, or "" if it has
	// none. It is called for each sign-in. Default: no client has one.
	ClientSecret func(issuerURL, clientID string) (string, error)

	// TerraformLockTTL is how long the lock of a Terraform state lasts. Default: it has no end.
	TerraformLockTTL time.Duration

	// BodyTimeout limits how long a caller may take to send a body. Default 30 s.
	BodyTimeout time.Duration

	// MaxRequests limits the requests that are handled at once. Those that wait for a lock
	// or for changes don't count. A sixteenth is reserved for renewals and releases.
	// Default 16,384.
	MaxRequests int64
	// MaxWaiters limits the acquires that may wait for a lock. Default 16,384.
	MaxWaiters int64

	// The next three defaults are lower if the memory limit of Go's runtime is too low for them.

	// MaxBodies limits the memory for request bodies, in bytes. Default 256 MiB.
	MaxBodies int64
	// MaxAnswers limits the memory for lists and watch histories that callers have not
	// read yet, in bytes. Default 64 MiB.
	MaxAnswers int64
	// MaxLists limits the memory for the old states from which callers read lists page by page,
	// in bytes. Default 256 MiB.
	MaxLists int64
	// MaxFailures is how many answers of 401 one address gets in a second. Default 10.
	MaxFailures int64
}

func (c Config) withDefaults() Config {
	if c.Logger == nil {
		c.Logger = hclog.NewNullLogger()
	}
	if c.IsCertified == nil {
		c.IsCertified = func(string) bool { return false }
	}
	if c.DroppedLogLines == nil {
		c.DroppedLogLines = func() uint64 { return 0 }
	}
	if c.TerraformLockTTL == 0 {
		c.TerraformLockTTL = fsm.EndlessTTLMs * time.Millisecond
	}
	if c.BodyTimeout == 0 {
		c.BodyTimeout = 30 * time.Second
	}
	if c.MaxRequests == 0 {
		c.MaxRequests = 16_384
	}
	if c.MaxWaiters == 0 {
		c.MaxWaiters = 16_384
	}
	if c.MaxBodies == 0 {
		c.MaxBodies = max(memory.Share(256<<20, 8), 2*call.MaxTxnBody)
	}
	if c.MaxAnswers == 0 {
		c.MaxAnswers = memory.Share(64<<20, 32)
	}
	if c.MaxLists == 0 {
		c.MaxLists = memory.Share(256<<20, 16)
	}
	if c.MaxFailures == 0 {
		c.MaxFailures = 10
	}
	return c
}

func (c Config) limits() admit.Limits {
	return admit.Limits{
		Requests: c.MaxRequests, Waiters: c.MaxWaiters, Failures: c.MaxFailures,
		Bodies: c.MaxBodies, SmallBody: call.FirstBodyPart, Answers: c.MaxAnswers, Lists: c.MaxLists,
		Members: c.countMembers,
	}
}

func (c Config) countMembers() (count admit.Members) {
	self := c.Node.Hello().Name
	for _, m := range c.Node.Members() {
		if m.Replica {
			count.Replicas++
			count.IsReplica = count.IsReplica || m.Name == self
		} else {
			count.Voters++
		}
	}
	return count
}

func (c Config) validate() error {
	switch {
	case c.Node == nil:
		return errors.New("Node is required")
	case len(c.AuditReads) > 0 && c.LogRead == nil:
		return errors.New("AuditReads needs LogRead")
	case c.BodyTimeout < 0 || min(c.MaxRequests, c.MaxWaiters, c.MaxAnswers, c.MaxLists, c.MaxFailures) < 0:
		return errors.New("a limit is negative")
	case c.MaxBodies <= int64(call.MaxTxnBody): // one more byte shows the end
		return fmt.Errorf("MaxBodies %d is less than one transaction needs, %d", c.MaxBodies, call.MaxTxnBody)
	}
	return nil
}

// AuditLog takes the lines of the audit log. Its methods must not wait, because requests do.
type AuditLog interface {
	Change(line []byte)  // somebody changed access or members, revoked a lock, or restored a backup
	Refusal(line []byte) // somebody was refused with 401 or 403
	Dropped() uint64     // number of lines that are missing
}
