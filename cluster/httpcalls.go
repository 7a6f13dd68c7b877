package cluster

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/internal/certs"
	"github.com/fencekv/fencekv/internal/sys/envproxy"
)

// A node that is no member yet reaches the others over HTTP, at the URLs in its configuration.

const (
	maxHello    = 1 << 20 // bytes of an answer
	headerStore = "Fence-Store"
)

func greetHTTP(client *http.Client) func(context.Context, string, raftfix.ServerID) (Hello, error) {
	return func(ctx context.Context, url string, self raftfix.ServerID) (hello Hello, err error) {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(url, "/")+"/v1/peer?server="+string(self), nil)
		if err != nil {
			return hello, err
		}
		err = exchange(client, request, &hello)
		return hello, err
	}
}

func askJoinHTTP(client *http.Client, joinSecret func() (string, *certs.Pin, error)) func(context.Context, string, Joiner) (Joined, error) {
	return func(ctx context.Context, url string, joiner Joiner) (joined Joined, err error) {
		body, err := json.Marshal(joiner)
		if err != nil {
			return joined, err
		}
		secret, ca, err := joinSecret()
		if err != nil {
			return joined, &Error{Reason: Conflict, Err: err}
		}
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, strings.TrimSuffix(url, "/")+"/v1/cluster/members", bytes.NewReader(body))
		if err != nil {
			return joined, err
		}
		request.Header.Set("Content-Type", "application/json")
		request.Header.Set(HeaderKnownLevel, fmt.Sprint(joiner.KnownLevel))
		if secret != "" {
			request.Header.Set("Authorization", "Bearer "+secret)
		}
		if ca == nil {
			return joined, exchange(client, request, &joined)
		}
		pinned := &http.Transport{DialTLSContext: ca.Dial, DisableKeepAlives: true}
		return joined, exchange(&http.Client{Transport: pinned}, request, &joined) // ctx leaves time for a slow lookup
	}
}

// exchange sends request and decodes the answer. If there is no point in asking again, the error is an
// *Error with reason Conflict or Unauthenticated.
func exchange(client *http.Client, request *http.Request, answer any) error {
	var route envproxy.Route
	response, err := client.Do(request.WithContext(route.Track(request.Context())))
	if err != nil {
		return route.Explain(err)
	}
	defer response.Body.Close()
	if hello, ok := answer.(*Hello); ok {
		hello.Store = response.Header.Get(headerStore)
	}
	body, err := io.ReadAll(io.LimitReader(response.Body, maxHello))
	if err != nil {
		return fmt.Errorf("read response of %s: %w", request.URL, err)
	}
	if response.StatusCode/100 != 2 {
		problem := struct{ Detail string }{string(bytes.TrimSpace(body))}
		fromNode := json.Unmarshal(body, &problem) == nil
		err := fmt.Errorf("%s responded with %s: %s", request.URL, response.Status, problem.Detail)
		if !fromNode {
			err = route.Explain(err)
		}
		switch response.StatusCode {
		case http.StatusUnauthorized:
			return &Error{Reason: Unauthenticated, Err: err}
		case http.StatusBadRequest, http.StatusForbidden, http.StatusConflict:
			return &Error{Reason: Conflict, Err: err}
		}
		return err
	}
	if err := json.Unmarshal(body, answer); err != nil {
		return route.Explain(fmt.Errorf("response of %s: %w", request.URL, err))
	}
	return nil
}

// greet is Parts.Greet for the owners that look for members.
func (n *Node) greet(ctx context.Context, url string) (id raftfix.ServerID, raftAddress, clusterID string, err error) {
	hello, err := n.cfg.Greet(ctx, url, n.members.Self)
	return raftfix.ServerID(hello.ServerID), hello.RaftAddress, hello.ClusterID, err
}
