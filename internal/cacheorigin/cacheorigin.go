// Package cacheorigin tells whether a cache of configuration comes from a program's own cluster. The clients for
// other languages have the same rule.
package cacheorigin

import (
	"fmt"
	"os"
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
	return fmt.Errorf("it was written for %s, but this program uses %s. If that is the same cluster, also list one of the "+
		"old endpoints for a start", strings.Join(saved, ","), strings.Join(own, ","))
}

// FindFlaw returns a warning if there is a cache at path, and read can't read it.
func FindFlaw(path string, read func() error) error {
	info, err := os.Stat(path)
	exists := err == nil && info.Mode().IsRegular() && info.Size() > 0
	if !exists {
		return nil
	}
	if err := read(); err != nil {
		return fmt.Errorf("the cache %s is not fit for an outage, because the program can't start from it: %w", path, err)
	}
	return nil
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
