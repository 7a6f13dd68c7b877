// Package cacheorigin tells whether a cache of configuration comes from a program's own cluster. The clients for
// other languages have the same rule.
package cacheorigin

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

var hostAndPort = regexp.MustCompile(`^https?://(.+?)\.?(?::80|:443|(:\d+))?/?$`)

// Check returns an error that names both lists if they share no endpoint. A cache that names none passes.
func Check(saved, own []string) error {
	for _, endpoint := range own {
		if slices.ContainsFunc(saved, func(other string) bool { return address(other) == address(endpoint) }) {
			return nil
		}
	}
	if len(saved) == 0 {
		return nil
	}
	return fmt.Errorf("it was written for %s, but this program uses %s", strings.Join(saved, ","), strings.Join(own, ","))
}

// FindFlaw returns a warning about a flaw of the cache at path, or nil. read tries to read the cache. strict is the
// value of the option that refuses a cache for other endpoints, and option is its name.
func FindFlaw(path string, strict bool, option string, read func(checksOrigin bool) error) error {
	foreign := read(true)
	if foreign == nil {
		return nil
	}
	if err := read(strict); err != nil {
		return fmt.Errorf("the cache %s is not fit for an outage, because the program can't start from it: %w", path, err)
	}
	return fmt.Errorf("the cache %s may be from another cluster: %w. If the cluster gives no usable values, "+
		"the program starts from this cache anyway. To refuse it, use %s", path, foreign, option)
}

// address is the same for all spellings of an endpoint. It has no scheme, because a cluster may begin to use TLS.
func address(endpoint string) string {
	parts := hostAndPort.FindStringSubmatch(strings.ToLower(endpoint))
	if parts == nil {
		return endpoint
	}
	if parts[1] == "127.0.0.1" || parts[1] == "[::1]" {
		return "localhost" + parts[2]
	}
	return parts[1] + parts[2]
}
