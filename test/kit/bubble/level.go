package bubble

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"regexp"

	"github.com/fencekv/fencekv/httpapi/server"
)

// AmongPeersOf makes a node believe that its peers know only this level. A cluster of several such nodes stays at it.
func AmongPeersOf(level uint64) func(*server.Options) {
	return func(o *server.Options) { o.Node.HTTP = olderPeers{o.Node.HTTP, level} }
}

type olderPeers struct {
	next  http.RoundTripper
	level uint64
}

var knownLevel = regexp.MustCompile(`("knownLevel": ?)\d`)

func (o olderPeers) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := o.next.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	response.Body = io.NopCloser(bytes.NewReader(knownLevel.ReplaceAll(body, fmt.Appendf(nil, "${1}%d", o.level))))
	return response, err
}
