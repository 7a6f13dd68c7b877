package serve

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/pflag"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/flagfile"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/server"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/certs"
	"github.com/fencekv/fencekv/internal/text/shell"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// serveConfig is the configuration of `fencekv serve`.
type serveConfig struct {
	node          cluster.Config
	file          string // YAML file with more settings
	http          string // host:port to listen on
	most          int    // connections to http
	mostFrom      int    // connections to http from one address
	tls           certs.Files
	hosts         []string          // more names under which clients reach http
	proxies       []netip.Prefix    // whose X-Forwarded-For counts
	tlsCA         string            // file; empty for the CAs of the system
	nodeTLS       certs.Files       // between nodes
	insecure      bool              // serve a network without TLS or access control
	revoked       time.Duration     // for which credentials count at a node that is out of date
	terraformTTL  time.Duration     // of the locks of Terraform states; 0 for no end
	stopWait      time.Duration     // for which a stop may wait for other voters
	secret        string            // file with the first secret of a new cluster; empty to make one
	keyFile       string            // with the keys of an encrypted data directory; empty for a plain one
	clientSecrets clientSecretsFile // empty for none
	joinFile      string            // file with the secret with which the node joins
	joinText      string            // that secret itself, from the environment
	pprof         string            // loopback host:port to listen on; empty for none
	backupCommand string            // runs after each backup; empty for none
	recipients    []string          // of backups, not yet parsed
	logLevel      string
	logJSON       bool
	auditLog      string   // file; - for stdout; empty for none
	auditReads    []string // prefixes

	problems []wire.SettingProblem
}

// define defines each setting once: its flag, which is also its key in the file and its variable in
// the environment, its default and its description.
func (c *serveConfig) define(f *pflag.FlagSet) {
	f.SortFlags = false
	node := cluster.DefaultConfig()
	f.StringVar(&c.file, "config", "", "YAML `file` with any of these flags as keys")
	f.StringVar(&c.node.Name, "name", "n1", "`name` of this node, which can't change later")
	f.StringVar(&c.node.Dir, "data", "data", "`directory` for everything the node stores")
	f.StringVar(&c.keyFile, "encryption-key-file", "", "`file` with the keys that encrypt --data, from fencekv access new-key; only for a directory that began with it")
	f.StringVar(&c.http, "http", "127.0.0.1:8700", "`address` to listen on for clients")
	f.IntVar(&c.most, "max-connections", 20_000, "`number` of connections from clients; others are refused")
	f.IntVar(&c.mostFrom, "max-per-address", 10_000, "`number` of them from one address")
	f.StringVar(&c.tls.Cert, "tls-cert", "", "`file` with the certificate for --http, which then speaks only HTTPS")
	f.StringVar(&c.tls.Key, "tls-key", "", "`file` with the private key of --tls-cert")
	f.StringVar(&c.tls.CA, "tls-client-ca", "", "`file` with the CAs that clients' certificates may come from")
	f.StringVar(&c.tlsCA, "tls-ca", "", "`file` with the CAs that other nodes' certificates may come from (default: the system's)")
	f.BoolVar(&c.insecure, "insecure-allow-plaintext", false, "serve clients on a network or behind a proxy without TLS or access control, too")
	f.StringVar(&c.node.RaftBind, "raft", "127.0.0.1:8701", "`address` to listen on for other nodes")
	f.StringVar(&c.node.HTTPAddress, "advertise-http", "", "`URL` where others reach --http (default: from --peers, or --http itself)")
	f.Func("allow-hosts", "more `names` or IP addresses that clients use for --http, such as a load balancer's, separated by commas", c.addHosts)
	f.Func("trusted-proxies", "`networks` or IP addresses of proxies whose X-Forwarded-For names the client, separated by commas", c.addProxies)
	f.StringVar(&c.node.RaftAdvertise, "advertise-raft", "", "`address` where others reach --raft (default: --raft itself)")
	f.StringVar(&c.nodeTLS.Cert, "peer-cert", "", "`file` with a certificate for --raft, if your company must issue it; see fencekv tls request")
	f.StringVar(&c.nodeTLS.CA, "peer-ca", "", "`file` with the CAs that other nodes' --peer-cert must come from")
	f.Func("peers", "all nodes of the cluster, as a `list` n1=URL,n2=URL,n3=URL", c.setPeers)
	f.StringVar(&c.node.Join, "join", "", "`URL` of any node of the cluster to join")
	f.Func("role", "`role` in which the node joins: voter (default), or replica, which never votes", c.setRole)
	f.StringVar(&c.joinFile, "join-secret-file", "", "`file` with the secret to join the cluster of --peers or --join, from fencekv access join-secret; or FENCEKV_JOIN_SECRET")
	f.StringVar(&c.secret, "admin-secret-file", "", "`file` with the first secret of a new cluster, the same for all nodes (default: DATA/admin.secret gets a new one)")
	f.StringVar((*string)(&c.clientSecrets), "client-secrets-file", "", "`file` with a line ISSUER-URL CLIENT-ID SECRET for each provider of sign-on that needs a secret")
	f.DurationVar(&c.revoked, "revocation-limit", 5*time.Minute, "how long a node that is out of date still accepts credentials; 0 for no limit")
	f.DurationVar(&c.terraformTTL, "terraform-lock-ttl", 0, "how long the lock of a Terraform state lasts (default: until it is unlocked)")
	f.DurationVar(&c.node.RTT, "raft-rtt", node.RTT, "unit of time between nodes; a leader is replaced after 50 of them without a heartbeat")
	f.DurationVar(&c.stopWait, "stop-wait", 0, "how long the node keeps serving after SIGTERM while the others have no majority without it (default: it stops at once)")
	f.DurationVar(&c.node.SnapshotInterval, "snapshot-interval", node.SnapshotInterval, "how often to check whether a snapshot is due")
	f.Uint64Var(&c.node.SnapshotEntries, "snapshot-entries", node.SnapshotEntries, "`number` of log entries after which a small store takes a snapshot under any load")
	f.Var(newSizeFlag(&c.node.StorageLow, 128<<20), "storage-low", "free `bytes` on disk below which the node counts as full; 0 for no mark")
	f.StringVar(&c.node.Backups.Dir, "backup-dir", "", "`directory` for automatic backups (default: none)")
	f.DurationVar(&c.node.Backups.Interval, "backup-interval", node.Backups.Interval, "time between automatic backups, at least 1s")
	f.IntVar(&c.node.Backups.Keep, "backup-keep", node.Backups.Keep, "`number` of automatic backups to keep")
	f.StringVar(&c.backupCommand, "backup-command", "", "shell `command` that copies each automatic backup elsewhere; {} stands for the file")
	f.StringArrayVar(&c.recipients, "backup-recipient", nil, "public `key` for which backups are encrypted, from fencekv access new-key; repeatable")
	standard, settings := fsm.DefaultSettings(), &c.node.Settings
	retention := time.Duration(standard.RequestRetentionMs) * time.Millisecond
	f.Func("request-retention", fmt.Sprintf("`duration` for which responses stay recorded (cluster-wide, default %s)", retention), c.setting(&settings.RequestRetentionMs, parseMilliseconds))
	f.Func("max-requests", fmt.Sprintf("`number` of responses that stay recorded at most; in a busy store, 16 puts count as one (cluster-wide, default %d)", standard.MaxRequests), c.setting(&settings.MaxRequests, parseNumber))
	f.Func("history", fmt.Sprintf("`number` of earlier values kept of each key (cluster-wide, default %d)", standard.History), c.setting(&settings.History, parseNumber))
	f.Func("max-value", fmt.Sprintf("`bytes` that a value may have (cluster-wide, default %d)", standard.MaxValue), c.setting(&settings.MaxValue, cli.ParseSize))
	f.Func("max-size", fmt.Sprintf("`bytes` that the whole store may have, at least %d (cluster-wide, default a seventh of the bootstrapping node's memory)", cli.LeastMaxSize), c.setting(&settings.MaxSize, cli.ParseSize))
	f.BoolVar(&c.node.SmallNumbers, "small-numbers", false, "let the tokens of a new cluster begin at 1; for trying things out")
	_ = f.MarkHidden("small-numbers")
	f.StringVar(&c.logLevel, "log-level", "info", "`level` of the log: trace, debug, info, warn, error or off")
	f.BoolVar(&c.logJSON, "log-json", false, "log JSON instead of text")
	f.StringVar(&c.auditLog, "audit-log", "", "`file` for changes by administrators and refused callers, as JSON lines; - for stdout (default: none)")
	f.Func("audit-reads", "`prefix` of the keys whose reads and writes go into --audit-log, or / for all; repeat it, or separate several by commas", c.addAuditReads)
	f.StringVar(&c.pprof, "pprof", "", "loopback `address` to serve Go profiles on; none if empty")
	flagfile.Annotate(f, flagfile.TakesList, "allow-hosts", "trusted-proxies", "backup-recipient", "audit-reads")
	flagfile.Annotate(f, flagfile.NeedsEntry, "backup-recipient") // or a mistake in a template would turn encryption off
	flagfile.Annotate(f, flagfile.TakesMapping, "peers")
	declareProtections(f)
}

// setting returns a function that parses a flag for a setting of the whole cluster. The setting
// stays nil unless the flag is given, because a node must not change what nobody asked it to change.
func (c *serveConfig) setting(into **int64, parse func(string) (int64, error)) func(string) error {
	return func(text string) error {
		n, err := parse(text)
		if err != nil {
			return err
		}
		*into = &n
		if invalid, ok := errors.AsType[*fsm.InvalidError](c.node.Settings.Validate()); ok {
			return errors.New(invalid.Problem)
		}
		return nil
	}
}

func parseNumber(text string) (int64, error) { return strconv.ParseInt(text, 10, 64) }

func parseMilliseconds(text string) (int64, error) {
	d, err := time.ParseDuration(text)
	return d.Milliseconds(), err
}

// addHosts parses kv.example,10.0.0.9
func (c *serveConfig) addHosts(text string) error {
	for host := range strings.SplitSeq(text, ",") {
		host = strings.TrimSpace(host)
		if host == "" || net.ParseIP(host) == nil && strings.ContainsAny(host, ":/*[] ") {
			return fmt.Errorf("%q is not a host name or an IP address\nGive names such as kv.example, without scheme, port or wildcard", host)
		}
		c.hosts = append(c.hosts, host)
	}
	return nil
}

// addProxies parses 10.0.0.9,10.1.0.0/16
func (c *serveConfig) addProxies(list string) error {
	if strings.TrimSpace(list) == "" {
		return nil
	}
	for text := range strings.SplitSeq(list, ",") {
		text = strings.TrimSpace(text)
		network, err := netip.ParsePrefix(text)
		if address, notOne := netip.ParseAddr(text); notOne == nil {
			network, err = address.Unmap().Prefix(address.Unmap().BitLen())
		}
		if err != nil || network.Addr().Is4In6() {
			return fmt.Errorf("%q is not an IP address or a network\nGive addresses such as 10.0.0.9 or 10.1.0.0/16, without port", text)
		}
		c.proxies = append(c.proxies, network)
	}
	return nil
}

func (c *serveConfig) setRole(role string) error {
	if role != "voter" && role != "replica" {
		return errors.New("must be voter or replica")
	}
	c.node.Replica = role == "replica"
	return nil
}

// setPeers parses n1=http://…,n2=http://…
func (c *serveConfig) setPeers(text string) error {
	c.node.Expect = map[string]string{}
	if strings.TrimSpace(text) == "" {
		return nil
	}
	for pair := range strings.SplitSeq(text, ",") {
		name, address, ok := strings.Cut(strings.TrimSpace(pair), "=")
		if !ok || name == "" || address == "" {
			return fmt.Errorf("%q must be name=URL", pair)
		}
		if _, twice := c.node.Expect[name]; twice {
			return fmt.Errorf("%s is listed twice", name)
		}
		c.node.Expect[name] = strings.TrimSuffix(address, "/")
	}
	return nil
}

// validate checks what a flag can't check by itself, and how the settings fit together.
func (c *serveConfig) validate() error {
	if err := cluster.CheckNodeName(c.node.Name); err != nil {
		return fmt.Errorf("--name: %w", err)
	}
	switch n := &c.node; {
	case n.Dir == "":
		return errors.New("--data is empty")
	case n.RTT < time.Millisecond || n.RTT > time.Second:
		return fmt.Errorf("--raft-rtt %s must be 1ms to 1s", n.RTT)
	case n.SnapshotInterval < 5*time.Millisecond:
		return fmt.Errorf("--snapshot-interval %s must be at least 5ms", n.SnapshotInterval)
	case c.revoked < 0:
		return fmt.Errorf("--revocation-limit %s must not be negative", c.revoked)
	case c.stopWait < 0:
		return fmt.Errorf("--stop-wait %s must not be negative", c.stopWait)
	case c.terraformTTL != 0 && (c.terraformTTL < time.Second || c.terraformTTL > 365*24*time.Hour):
		return fmt.Errorf("--terraform-lock-ttl %s must be 1s to 8760h, or 0 for no expiry", c.terraformTTL)
	case n.SnapshotEntries == 0:
		return errors.New("--snapshot-entries must be above 0")
	case n.Settings.MaxSize != nil && *n.Settings.MaxSize < cli.LeastMaxSize:
		return fmt.Errorf("--max-size %d must be at least %d", *n.Settings.MaxSize, cli.LeastMaxSize)
	case hclog.LevelFromString(c.logLevel) == hclog.NoLevel:
		return fmt.Errorf("--log-level %q must be trace, debug, info, warn, error or off", c.logLevel)
	case len(c.auditReads) > 0 && c.auditLog == "":
		return errors.New("--audit-reads has no log to write to\nGive --audit-log FILE, or --audit-log - for stdout")
	case len(n.Expect) > 0 && n.Join != "":
		return errors.New("give only one of --peers and --join\nWith a join secret, --peers also joins an existing cluster")
	}
	if err := c.validateBackupCommand(); err != nil {
		return err
	}
	if err := c.parseBackupRecipients(); err != nil {
		return err
	}
	if err := c.validatePeers(); err != nil {
		return err
	}
	if err := c.validateAddresses(); err != nil {
		return err
	}
	if err := c.validateTLS(); err != nil {
		return err
	}
	if err := c.validateAdminSecret(); err != nil {
		return err
	}
	if err := c.validateNetwork(); err != nil {
		return err
	}
	return c.validateEncryption()
}

// validateNetwork refuses to send or receive secrets and values that others on the network could read.
func (c *serveConfig) validateNetwork() error {
	if c.insecure {
		return nil
	}
	if c.tls.Cert == "" && !server.IsLoopback(c.http) {
		host, _, _ := net.SplitHostPort(c.http)
		if u, err := wire.ParseEndpoint(c.node.HTTPAddress); err == nil {
			host = u.Hostname()
		}
		files := "tls/nodes/" + c.node.Name
		return fmt.Errorf(`--http %s is on a network, and without TLS others there could read and change what clients send.
Make certificates, and start the node with its own:
  %s
  %s
If something else encrypts the traffic, or to try things out:
  fencekv serve … --insecure-allow-plaintext`, c.http, shell.Command("fencekv tls init tls --node %s=%s", c.node.Name, host),
			shell.Command("fencekv serve … --tls-cert %s/cert.pem --tls-key %s/key.pem --tls-ca %s/ca.pem", files, files, files))
	}
	for name, url := range c.node.Expect {
		if name != c.node.Name && isPlainNetwork(url) && c.hasJoinSecret() && !c.isMember() {
			return fmt.Errorf("--peers would send the join secret to %s without TLS: give https URLs, or --insecure-allow-plaintext", url)
		}
	}
	if isPlainNetwork(c.node.Join) && c.joinFile+c.joinText != "" {
		return fmt.Errorf("--join %s would send the join secret over the network without TLS: give an https URL, or --insecure-allow-plaintext", c.node.Join)
	}
	u, err := wire.ParseEndpoint(c.node.Join)
	if err == nil && u.Scheme == "https" && c.tls.Cert == "" && !strings.HasPrefix(c.node.HTTPAddress, "https://") {
		return fmt.Errorf("the cluster at --join %s speaks TLS with clients, and this node would not\nGive --tls-cert and --tls-key, too, or --insecure-allow-plaintext", c.node.Join)
	}
	return nil
}

// isBehindProxy reports whether the node listens on loopback, and its settings show that clients come from
// elsewhere all the same.
func (c *serveConfig) isBehindProxy() bool {
	names := slices.Clone(c.hosts)
	if u, err := wire.ParseEndpoint(c.node.HTTPAddress); err == nil {
		names = append(names, u.Hostname())
	}
	names = slices.DeleteFunc(names, isLocalName)
	return server.IsLoopback(c.http) && len(c.proxies)+len(names) > 0
}

// isLocalName reports whether a client that calls host means its own machine. RFC 6761 reserves all names under
// localhost for that.
func isLocalName(host string) bool {
	host = strings.ToLower(strings.TrimSuffix(host, "."))
	return strings.HasSuffix(host, ".localhost") || server.IsLoopback(net.JoinHostPort(host, "0"))
}

// isPlainNetwork reports whether requests to url leave this machine without TLS.
func isPlainNetwork(url string) bool {
	u, err := wire.ParseEndpoint(url)
	return err == nil && u.Scheme == "http" && !server.IsLoopback(net.JoinHostPort(u.Hostname(), "0"))
}

// hasJoinSecret reports whether the node was given a join secret. Settings may name its file long before
// there is one.
func (c *serveConfig) hasJoinSecret() bool {
	_, err := os.Stat(c.joinFile)
	return c.joinText != "" || !errors.Is(err, fs.ErrNotExist)
}

// validateAdminSecret checks the file for the first secret of a new cluster. Without this, the first leader
// would notice a mistake only when it has founded the cluster. Later the file may be gone.
func (c *serveConfig) validateAdminSecret() error {
	if c.secret == "" || c.node.Join != "" || c.isMember() {
		return nil
	}
	_, err := readSecret("--admin-secret-file", c.secret)
	// The data directory alone proves nothing, because a package or a volume creates it.
	if _, none := os.Stat(filepath.Join(c.node.Dir, "identity.json")); errors.Is(err, fs.ErrNotExist) && none == nil {
		return nil // the node has run before
	}
	if errors.Is(err, fs.ErrNotExist) && len(c.node.Expect) > 1 && c.hasJoinSecret() {
		return nil // the node replaces a member
	}
	if err != nil {
		err = fmt.Errorf("%w\nMake one with: fencekv access new-secret FILE\n%s", err, c.joinAdvice())
	}
	return err
}

// joinAdvice is for a node that lacks the first secret of a new cluster.
func (c *serveConfig) joinAdvice() string {
	return "If the cluster exists already, this node needs a join secret instead: " + shell.Command("fencekv access join-secret %s FILE", c.node.Name)
}

// readSecret reads a file with a secret. Nodes do that only when they need it, so the file may be deleted
// afterwards.
func readSecret(flag, file string) (secret wire.Secret, err error) {
	text, err := textfile.Read(file, textfile.MaxSettings)
	if err != nil {
		return secret, fmt.Errorf("%s: %w", flag, err)
	}
	if secret, err = wire.ParseSecret(strings.TrimSpace(string(text))); err != nil {
		return secret, fmt.Errorf("%s %s %w", flag, file, err)
	}
	return secret, nil
}

// joinSecret returns the secret with which the node joins, and the CA that it names, if any.
func (c *serveConfig) joinSecret() (secret wire.Secret, ca *[32]byte, err error) {
	from, text := "FENCEKV_JOIN_SECRET", c.joinText
	if c.joinFile != "" {
		content, err := textfile.Read(c.joinFile, textfile.MaxSettings)
		if err != nil {
			return secret, nil, fmt.Errorf("--join-secret-file: %w", err)
		}
		from, text = "--join-secret-file "+c.joinFile, string(content)
	} else if text == "" {
		return secret, nil, nil
	}
	if secret, ca, err = wire.ParseJoinSecret(strings.TrimSpace(text)); err != nil {
		err = fmt.Errorf("%s %w", from, err)
	}
	return secret, ca, err
}

func (c *serveConfig) validateTLS() error {
	switch on := c.tls.Cert != ""; {
	case on != (c.tls.Key != ""):
		return errors.New("--tls-cert and --tls-key go together")
	case c.tls.CA != "" && !on:
		return errors.New("--tls-client-ca needs --tls-cert and --tls-key")
	case c.nodeTLS.CA != "" && c.nodeTLS.Cert == "":
		return errors.New("--peer-ca needs --peer-cert")
	case on && strings.HasPrefix(c.node.HTTPAddress, "http://"):
		return fmt.Errorf("with --tls-cert, --advertise-http %s must begin with https://, also in --peers", c.node.HTTPAddress)
	}
	if _, err := c.tls.Load(nil); err != nil {
		return fmt.Errorf("--tls-cert, --tls-key or --tls-client-ca: %w", err)
	}
	if _, err := (certs.Files{CA: c.tlsCA}).Load(nil); err != nil {
		return fmt.Errorf("--tls-ca: %w", err)
	}
	return nil
}

func (c *serveConfig) validatePeers() error {
	if c.node.Join != "" {
		if _, err := wire.ParseEndpoint(c.node.Join); err != nil {
			return fmt.Errorf("--join: %w", err)
		}
	}
	if len(c.node.Expect) == 0 {
		return nil
	}
	names := map[string]string{}
	for name, address := range c.node.Expect {
		if err := cluster.CheckNodeName(name); err != nil {
			return fmt.Errorf("--peers: %w", err)
		}
		if _, err := wire.ParseEndpoint(address); err != nil {
			return fmt.Errorf("--peers: %s: %w", name, err)
		}
		if other := names[address]; other != "" {
			return fmt.Errorf("--peers gives %s and %s the same address %s", min(name, other), max(name, other), address)
		}
		names[address] = name
	}
	switch own := c.node.Expect[c.node.Name]; {
	case own == "":
		return fmt.Errorf("--peers does not name this node, --name %s", c.node.Name)
	case own != c.node.HTTPAddress:
		return fmt.Errorf("--advertise-http %s is not what --peers says of %s, %s", c.node.HTTPAddress, c.node.Name, own)
	}
	return nil
}

func (c *serveConfig) validateAddresses() error {
	for _, listener := range []struct{ flag, address, advertiseFlag, advertised string }{
		{"--http", c.http, "--advertise-http", c.node.HTTPAddress},
		{"--raft", c.node.RaftBind, "--advertise-raft", c.node.RaftAdvertise},
	} {
		host, _, err := net.SplitHostPort(listener.address)
		if err != nil {
			return fmt.Errorf("%s %q must be host:port", listener.flag, listener.address)
		}
		if ip := net.ParseIP(host); (host == "" || ip != nil && ip.IsUnspecified()) && listener.advertised == "" {
			return fmt.Errorf("%s %s listens on every address of this machine, so %s must say which one others reach",
				listener.flag, listener.address, listener.advertiseFlag)
		}
	}
	if _, port, err := net.SplitHostPort(c.http); err == nil && c.http == c.node.RaftBind && port != "0" {
		return fmt.Errorf("--http and --raft are both %s", c.http)
	}
	if c.node.HTTPAddress != "" {
		if _, err := wire.ParseEndpoint(c.node.HTTPAddress); err != nil {
			return fmt.Errorf("--advertise-http: %w", err)
		}
	}
	if c.pprof != "" {
		host, _, err := net.SplitHostPort(c.pprof)
		if ip := net.ParseIP(host); err != nil || host != "localhost" && !ip.IsLoopback() {
			return fmt.Errorf("--pprof %q must be a loopback address like 127.0.0.1:6060, as profiles show keys; reach it from elsewhere through an SSH tunnel", c.pprof)
		}
	}
	if c.node.RaftAdvertise != "" {
		if host, port, err := net.SplitHostPort(c.node.RaftAdvertise); err != nil || host == "" || port == "" {
			return fmt.Errorf("--advertise-raft %q must be host:port", c.node.RaftAdvertise)
		}
	}
	return nil
}
