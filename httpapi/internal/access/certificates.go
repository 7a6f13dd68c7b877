package access

import (
	"crypto/tls"
	"crypto/x509"
	"net/url"
	"slices"
	"strings"
	"sync"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
)

// principalURI begins the name of a principal in a certificate that fencekv made.
const principalURI = "fencekv://principal/"

// certificateOf returns the client certificate of a connection, or nil if there is none.
func certificateOf(connection *tls.ConnectionState) *x509.Certificate {
	if connection == nil || len(connection.VerifiedChains) == 0 {
		return nil
	}
	return connection.VerifiedChains[0][0]
}

// subjects finds the principals that certificates stand for. It remembers them until a principal
// changes, because State.PrincipalOf looks at all of them.
type subjects struct {
	mu       sync.Mutex // guards the fields below
	revision uint64     // State.AccessRevision
	names    map[string]string
}

// owner returns the name of the principal that a certificate stands for, and the URI that says so if it
// is one of Principal.Subjects. The name is empty if there is none.
// Only URIs count. The common name does not, because anybody may choose it who can get a certificate
// for another purpose. The certificate of a node is for other nodes only, whatever else it names.
func (s *subjects) owner(certificate *x509.Certificate, rules *fsm.Access) (owner, subject string, err error) {
	isNode := func(uri *url.URL) bool { return strings.HasPrefix(uri.String(), cluster.NodeURI) }
	if certificate == nil || slices.ContainsFunc(certificate.URIs, isNode) {
		return "", "", nil
	}
	for _, uri := range certificate.URIs {
		matched := uri.String()
		name, ours := strings.CutPrefix(matched, principalURI)
		if ours {
			matched = ""
		} else {
			name = s.principal(matched, rules)
		}
		if name != "" && owner != "" && name != owner {
			return "", "", problem.Invalid("certificate", "stands for more than one principal. Use one with a single URI")
		}
		if name != "" {
			owner, subject = name, matched
		}
	}
	return owner, subject, nil
}

func (s *subjects) principal(uri string, rules *fsm.Access) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.names == nil || s.revision != rules.AccessRevision() {
		s.names, s.revision = make(map[string]string), rules.AccessRevision()
	}
	name, known := s.names[uri]
	if !known {
		if p := rules.PrincipalOf(uri); p != nil {
			name = p.Name
		}
		s.names[uri] = name
	}
	return name
}

// noteUse notes that the credential of c is in use.
func (a *Checker) noteUse(c *call.Call, rules *fsm.Access) {
	var certificate *x509.Certificate
	if c.Who.Issued != 0 && call.ForwardedBy(c.Request) == "" { // otherwise it is that of a node
		certificate = certificateOf(c.TLS)
	}
	a.uses.Note(rules, c.Who, certificate)
}
