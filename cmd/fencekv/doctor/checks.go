package doctor

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/fencekv/fencekv/cluster/epoch"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/trouble"
)

// The limits of the checks. docs/operate/runbook.md lists them.
const (
	slowWrite     = 50 * time.Millisecond
	verySlowWrite = 500 * time.Millisecond
	stalledWrite  = time.Second // even one is worth a warning, because a node stops at five seconds

	clockOff    = time.Second
	clockFarOff = time.Minute
	recentStep  = 10 * time.Minute

	day       = 24 * time.Hour
	renewSoon = 30 * day
	renewNow  = 7 * day

	backupGrace = 10 * time.Second // for the backup itself, if the interval is short
)

// failIf returns the result for a problem that may or may not be urgent.
func failIf(urgent bool) Result {
	if urgent {
		return Fail
	}
	return Warn
}

func checkDiskLatency(c *Check, f *facts) string {
	const advice = "Stop other programs that use the disk, or move the data directory to a faster one."
	var worst time.Duration
	for _, n := range f.seen {
		writes := n.Status.LogWrites
		typical, slowest := time.Duration(writes.TypicalUs)*time.Microsecond, time.Duration(writes.SlowestUs)*time.Microsecond
		worst = max(worst, typical)
		switch {
		case writes.Count == 0:
			c.add(Warn, "", "Not measured on %s: it wrote nothing in the last 30s.", n)
		case typical >= slowWrite:
			c.add(failIf(typical >= verySlowWrite), advice, "A log write takes %s on %s.", span(typical), n)
			if n.Status.Role == "leader" && len(f.nodes) > 1 {
				c.Advice = append(c.Advice, "If another node is faster, let it lead: "+f.Advise("fencekv members transfer NAME")+".")
				f.needs(transferLead, wholeStore)
			}
		case slowest >= stalledWrite:
			c.add(Warn, advice, "One log write took %s on %s in the last 30s.", span(slowest), n)
		}
	}
	return fmt.Sprintf("A log write takes %s on the slowest node.", span(worst))
}

func checkDiskSpace(c *Check, f *facts) string {
	const advice = "Enlarge the volume, or remove other files from it. Delete nothing in the data directory."
	least := uint64(math.MaxUint64)
	for _, n := range f.seen {
		s := n.Status
		least = min(least, s.FreeSpace)
		full := slices.IndexFunc(s.Troubles, func(t wire.Trouble) bool { return t.Kind == trouble.DiskFull.Name })
		switch {
		case full >= 0:
			c.add(Fail, s.Troubles[full].Advice, "On %s, %s.", n, s.Troubles[full].Message)
		case s.StorageLow:
			c.add(Fail, advice, "%s has only %s free, and needs %s.", n, size(s.FreeSpace), size(s.StorageMark+s.StorageMark/4))
		case s.FreeSpace == 0:
			c.add(Warn, "Set --storage-low above 0.", "%s does not measure its free space.", n)
		case s.FreeSpace < 2*s.StorageMark+uint64(s.Counts.Bytes): // the next snapshot must fit, too
			c.add(Warn, advice, "%s has %s free, and counts as full at %s.", n, size(s.FreeSpace), size(s.StorageMark))
		}
	}
	return fmt.Sprintf("Every node has at least %s free.", size(least))
}

func checkClock(c *Check, f *facts) string {
	const advice = "Check the time service (NTP) there. Locks are safe, but secrets and certificates expire by this clock."
	// The clock in the middle counts as right. That of this machine breaks a tie.
	type clock struct{ ahead, doubt time.Duration }
	var clocks []clock
	for _, n := range f.seen {
		clocks = append(clocks, clock{n.Ahead, n.Doubt})
	}
	if len(clocks)%2 == 0 {
		clocks = append(clocks, clock{})
	}
	slices.SortFunc(clocks, func(a, b clock) int { return cmp.Compare(a.ahead, b.ahead) })
	middle := clocks[len(clocks)/2]
	for _, n := range f.seen {
		if off := n.Ahead - middle.ahead; off.Abs()-n.Doubt-middle.doubt > clockOff {
			c.add(failIf(off.Abs() > clockFarOff), advice, "The clock of %s is %s the others.", n, signed(off, "ahead of", "behind"))
		}
		if w := n.Status.WallClock; w.Steps > 0 && millis(w.LastStepAgoMs) < recentStep {
			c.add(Warn, advice, "The clock of %s jumped %s, %s ago.", n, signed(millis(w.LastStepMs), "forward", "back"), span(millis(w.LastStepAgoMs)))
		}
	}
	if middle.ahead.Abs()-middle.doubt > clockOff {
		c.add(Warn, "Check the time service (NTP) here and on the nodes.", "The nodes' clocks are %s this machine's.", signed(middle.ahead, "ahead of", "behind"))
	}
	limit := epoch.Least(f.now.Add(middle.ahead+clockFarOff), 0)
	if slices.ContainsFunc(f.seen, func(n node) bool { return n.Status.Token > limit }) {
		c.add(Warn, "Don't start the nodes from copies of their files until the clock has caught up. After `recover`, that can take two hours.",
			"The tokens are ahead of the clock, so a start from old files would repeat them.")
	}
	return "The clocks agree, and none has jumped lately."
}

const renewAdvice = "Run `fencekv tls renew DIR`, or ask your own CA, and copy the files to the node. It needs no restart."

func checkCertificates(c *Check, f *facts) string {
	lives := make(map[string]time.Duration)
	checkEnd := func(what string, end time.Time, advice string) {
		left := end.Sub(f.now)
		switch earlier, again := lives[what]; {
		case again && earlier == left: // nodes share their CA
		case left <= 0:
			c.add(Fail, advice, "%s expired %s ago.", what, span(-left))
		case left < renewSoon:
			c.add(failIf(left < renewNow), advice, "%s expires in %s.", what, span(left))
		}
		lives[what] = left
	}
	for _, n := range f.asked() {
		if refused, ok := errors.AsType[*tls.CertificateVerificationError](n.Err); ok {
			c.add(Fail, certificateAdvice(refused.Err), "The certificate of %s is refused: %v.", n, refused.Err)
		}
		for _, ca := range n.Chain[min(1, len(n.Chain)):] {
			checkEnd(fmt.Sprintf("The CA %q", ca.Subject.CommonName), ca.NotAfter, "Replace the CA. If fencekv made it, use `fencekv tls rotate-ca DIR`.")
		}
	}
	for _, n := range f.seen {
		if end, ok := n.Status.CertificateEndsMs["http"]; ok {
			checkEnd("The certificate of "+n.Name, time.UnixMilli(end), renewAdvice)
		}
		if end, ok := n.Status.CertificateEndsMs["raft"]; ok {
			checkEnd("The peer certificate of "+n.Name, time.UnixMilli(end), "Get a new one from your CA with `fencekv tls request`.")
		}
	}
	if len(lives) == 0 {
		return "The nodes have no certificates that can expire."
	}
	return fmt.Sprintf("The first one expires in %s.", span(slices.Min(slices.Collect(maps.Values(lives)))))
}

func certificateAdvice(refusal error) string {
	if _, ok := errors.AsType[x509.UnknownAuthorityError](refusal); ok {
		return "Give the CA of the nodes with --cacert."
	}
	if _, ok := errors.AsType[x509.HostnameError](refusal); ok {
		return "Use an address that the certificate names, or get one that names this address."
	}
	return renewAdvice
}

// checkBackups needs a fresh backup from only one node, because each has the whole store.
func checkBackups(c *Check, f *facts) string {
	const advice = "Read the node's log. Check the space and permissions of --backup-dir, and try --backup-command as the node's user."
	makers := slices.DeleteFunc(slices.Clone(f.seen), func(n node) bool { return n.Status.Backup == nil })
	if len(makers) == 0 && len(f.seen) == len(f.nodes) {
		c.add(Warn, "Start the nodes with --backup-dir, and copy the files elsewhere with --backup-command.", "No node makes backups.")
	}
	covered := slices.ContainsFunc(makers, func(n node) bool { _, fresh := backupAge(n.Status); return fresh })
	encrypted := slices.ContainsFunc(makers, func(n node) bool { return n.Status.Backup.Encrypted })
	newest := time.Duration(math.MaxInt64)
	for _, n := range makers {
		b := n.Status.Backup
		if encrypted && !b.Encrypted {
			c.add(Warn, "Start it with --backup-recipient. Each backup has the whole store.", "%s makes plain backups, but other nodes encrypt theirs.", n)
		}
		switch age, fresh := backupAge(n.Status); {
		case fresh:
			newest = min(newest, age)
		case b.LastAt != "":
			c.add(failIf(!covered), advice, "The newest backup of %s is %s old. One is due every %s.", n, span(age), span(millis(b.IntervalMs)))
		case b.Failed == "":
			c.add(Warn, "Check again in a minute. An empty store gets no backup.", "%s has made no backup yet.", n)
		}
		if b.Failed != "" {
			c.add(failIf(!covered), advice, "The last backup of %s failed: %s.", n, b.Failed)
		}
	}
	return fmt.Sprintf("The newest backup is %s old.", span(newest))
}

// backupAge uses the node's own clock, which also dated the backup.
func backupAge(s *wire.Status) (age time.Duration, fresh bool) {
	made, err := time.Parse(time.RFC3339, s.Backup.LastAt)
	age = max(0, time.UnixMilli(s.WallClock.NowMs).Sub(made))
	return age, err == nil && age <= 2*millis(s.Backup.IntervalMs)+backupGrace
}

func checkProtection(c *Check, f *facts) string {
	var open, exposed, plain bool
	for _, n := range f.seen {
		s := n.Status
		_, encrypts := s.CertificateEndsMs["http"]
		open, exposed, plain = open || !s.AccessControl, exposed || s.Insecure, plain || !encrypts
		switch {
		case s.Insecure && !encrypts:
			c.add(Fail, "Give the node --tls-cert and --tls-key, and remove --insecure-allow-plaintext. `fencekv tls init` makes the files. "+
				"A node on loopback behind a proxy needs only access control.",
				"%s serves the network without TLS.", n)
		case s.Insecure:
			c.add(Warn, "Remove --insecure-allow-plaintext.", "%s would serve the network without access control, too.", n)
		}
	}
	if open {
		c.add(failIf(exposed), "Run `fencekv access enable --data DIR` on a node's machine.",
			"Access control is off. Whoever can connect may read and change everything.")
	}
	atRest := checkEncryption(c, f)
	checkAuditedReads(c, f)
	checkSettings(c, f)
	if plain {
		return "Access control is on. Plain HTTP is on loopback only." + atRest
	}
	return "TLS and access control are on." + atRest
}

// checkEncryption warns of plain members beside encrypted ones, because each member has all the data. It
// returns what to add to a good result.
func checkEncryption(c *Check, f *facts) string {
	if !slices.ContainsFunc(f.seen, func(n node) bool { return n.Status.EncryptedTo != "" }) {
		return ""
	}
	for _, n := range f.seen {
		if n.Status.EncryptedTo == "" {
			c.add(Warn, "Add a node with --encryption-key-file and an empty directory, then remove the plain one and erase its disk.",
				"The data directory of %s is not encrypted, and has the same data as those that are.", n)
			f.needs(addMember, wholeStore)
			f.needs(removeMember, wholeStore)
		}
	}
	return " All data directories are encrypted."
}

// checkTroubles repeats what the nodes say about themselves.
func checkTroubles(c *Check, f *facts) string {
	for _, n := range f.seen {
		for _, t := range n.Status.Troubles {
			// quorum and lag have asked the member itself, and disk-space reports a full disk.
			if t.Kind != trouble.Member.Name && t.Kind != trouble.DiskFull.Name {
				endangersData := trouble.IsSplit(t.Kind) || t.Kind == trouble.FilesLost.Name || t.Kind == trouble.Differ.Name
				c.add(failIf(endangersData), t.Advice, "On %s, for %s: %s.", n, span(millis(t.AgeMs)), t.Message)
				for _, s := range troubleSteps[t.Kind] {
					f.needs(s, wholeStore)
				}
			}
			if t.Kind == trouble.Stray.Name && hasState(n.Status) {
				c.add(Fail, "", "Keys that %s holds: %d.", n, n.Status.Counts.Keys)
			}
		}
	}
	return "No node reports another lasting problem."
}
