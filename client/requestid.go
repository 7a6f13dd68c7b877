package client

import (
	"strings"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// requestIDHeader returns the value of Request-Id. Without quotes, a node ignores an ID that looks like a tracer's.
func requestIDHeader(id string) string {
	if strings.HasPrefix(id, "|") || strings.HasPrefix(id, "00-") {
		return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(id) + `"`
	}
	return wire.FormatRequestID(id)
}
