package wire

import (
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"
)

// ParseEndpoint reads the base URL of a node, like http://127.0.0.1:8700. It removes a slash at the
// end.
func ParseEndpoint(text string) (*url.URL, error) {
	u, err := url.Parse(strings.TrimSuffix(text, "/"))
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.Path != "" || u.RawQuery != "" || u.Fragment != "" || u.User != nil {
		return nil, fmt.Errorf("%q must be a URL like http://127.0.0.1:8700", text)
	}
	return u, nil
}

// ParseEndpoints reads base URLs that are separated by commas, as in FENCEKV_ADDR. HOST:PORT means
// http, or https if tls is true. Spaces, empty items and repetitions are ignored.
func ParseEndpoints(list string, tls bool) ([]string, error) {
	scheme := "http://"
	if tls {
		scheme = "https://"
	}
	var endpoints []string
	for text := range strings.SplitSeq(list, ",") {
		if text = strings.TrimSpace(text); text == "" {
			continue
		}
		bare := strings.TrimSuffix(text, "/")
		if host, _, err := net.SplitHostPort(bare); err == nil && host != "" && !strings.Contains(bare, "/") {
			text = scheme + text
		}
		endpoint, err := ParseEndpoint(text)
		if err != nil {
			return nil, err
		}
		if base := endpoint.String(); !slices.Contains(endpoints, base) {
			endpoints = append(endpoints, base)
		}
	}
	if len(endpoints) == 0 {
		_, err := ParseEndpoint(list)
		return nil, err
	}
	return endpoints, nil
}

// IsPrivate reports whether nobody on the network can read what is sent to u. A credential may only
// be sent to such a URL.
func IsPrivate(u *url.URL) bool {
	host := u.Hostname()
	return u.Scheme == "https" || host == "localhost" || net.ParseIP(host).IsLoopback()
}
