package doctor

import (
	"cmp"
	"crypto/x509"
	"errors"
	"slices"
	"time"

	"github.com/fencekv/fencekv/cmd/fencekv/survey"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// NodeCertificate is a certificate that a node depends on, and that needs a renewal.
type NodeCertificate struct {
	Node    string    `json:"node"`
	Kind    string    `json:"kind"` // the port, http or raft; or ca
	Expires time.Time `json:"expires"`
	State   string    `json:"state"` // wire.ExpiryExpiring or wire.ExpiryExpired
}

// DueCertificates returns the certificates whose end the check "certificates" warns about. The first to
// expire come first. It also names the nodes that did not show theirs, unless there is no sign of TLS.
func DueCertificates(nodes []*survey.Node, now time.Time) (due []NodeCertificate, unchecked []string) {
	add := func(n *survey.Node, kind string, end time.Time) {
		c := NodeCertificate{Node: n.String(), Kind: kind, Expires: end.UTC(), State: wire.ExpiryExpiring}
		if !end.After(now) {
			c.State = wire.ExpiryExpired
		}
		if end.Sub(now) < renewSoon {
			due = append(due, c)
		}
	}
	for _, n := range nodes {
		for _, ca := range n.Chain[min(1, len(n.Chain)):] {
			add(n, "ca", ca.NotAfter)
		}
		// A node with an expired certificate can't be asked, so the handshake has to tell.
		if refused, ok := errors.AsType[x509.CertificateInvalidError](n.Err); ok && refused.Cert.NotAfter.Before(now) {
			add(n, "http", refused.Cert.NotAfter)
		}
		if n.Status != nil {
			for port, end := range n.Status.CertificateEndsMs {
				add(n, port, time.UnixMilli(end))
			}
		} else if !n.Stray {
			unchecked = append(unchecked, n.String())
		}
	}
	slices.SortFunc(due, func(a, b NodeCertificate) int {
		return cmp.Or(a.Expires.Compare(b.Expires), cmp.Compare(a.Node, b.Node), cmp.Compare(a.Kind, b.Kind))
	})
	if !slices.ContainsFunc(nodes, usesTLS) {
		return due, nil
	}
	return due, unchecked
}

func usesTLS(n *survey.Node) bool {
	url, err := wire.ParseEndpoint(n.Address)
	return err == nil && url.Scheme == "https" || n.Status != nil && len(n.Status.CertificateEndsMs) > 0
}
