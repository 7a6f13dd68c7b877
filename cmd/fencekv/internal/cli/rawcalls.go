package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/text/jsonerror"
)

// This file has the calls that don't belong into the client's API, each with the reason. No other file of
// the commands may build a client.Call.

// TxnFromFile sends a transaction as the user wrote it, so that the store explains what is wrong with it.
// The flags must have passed WriteFlags.Options.
func (c *Caller) TxnFromFile(ctx context.Context, cmd *cobra.Command, body []byte, f *WriteFlags) (*wire.Committed, error) {
	op := client.Call{
		Method: http.MethodPost, Path: wire.RouteTxn, Header: http.Header{"Content-Type": {wire.TypeJSON}}, Body: body,
		WithRequestID: true, RequestID: f.RequestID,
	}
	if cmd.Flags().Changed("request-base") {
		op.RequestBase = &f.RequestBase
	}
	if f.Reason != "" {
		op.Header.Set(wire.HeaderReason, f.Reason)
	}
	return decode[wire.Committed](c.Do(ctx, op))
}

// fencing is IsFenced, and also says whether key requires a token, so that a command must not take the lock itself.
// Only the command line takes locks that its user did not ask for.
func (c *Caller) fencing(ctx context.Context, key string) (*wire.Fenced, error) {
	defer c.Progress.ShowIfIdle(WaitingForCluster)()
	return decode[wire.Fenced](c.Do(ctx, client.Call{Method: http.MethodGet, Path: wire.RouteFenced + wire.KeyPath(key)}))
}

// FindVersions returns the earlier versions of a key that have a value. Only plans compare passwords without reading them.
func FindVersions(ctx context.Context, c *client.Client, key string, value []byte) ([]uint64, error) {
	body, err := json.Marshal(wire.WriteOnlyQuery{Keys: []string{key}, ValueBase64: new(append([]byte{}, value...))})
	if err != nil {
		return nil, fmt.Errorf("encode request: %w", err)
	}
	found, err := decode[wire.WriteOnly](c.Do(ctx, client.Call{
		Method: http.MethodPost, Path: wire.RouteWriteOnly, Header: http.Header{"Content-Type": {wire.TypeJSON}}, Body: body,
	}))
	if err != nil {
		return nil, err
	}
	return found.Versions, nil
}

// Hello asks the node at endpoint for its identity. Hello and Join speak the protocol between nodes.
func (c *Caller) Hello(ctx context.Context, endpoint string) (*cluster.Hello, error) {
	return decode[cluster.Hello](c.Do(ctx, client.Call{Method: http.MethodGet, Path: wire.RoutePeer, Endpoint: endpoint}))
}

// Join adds the node that has sent hello to the cluster.
func (c *Caller) Join(ctx context.Context, hello *cluster.Hello) (*wire.Cluster, error) {
	body, err := json.Marshal(cluster.Joiner{Name: hello.Name, ServerID: hello.ServerID, RaftAddress: hello.RaftAddress, Replica: hello.Replica})
	if err != nil {
		return nil, fmt.Errorf("encode request: %w", err)
	}
	return decode[wire.Cluster](c.Do(ctx, client.Call{
		Method: http.MethodPost, Path: wire.RouteMembers, Body: body, AtMostOnce: true,
		Header: http.Header{"Content-Type": {wire.TypeJSON}, cluster.HeaderKnownLevel: {fmt.Sprint(hello.Level())}},
		Wait:   10 * time.Second, // the leader first asks other members whether they answer
	}))
}

// ReadyStore is like Ready, and returns the ID of the node's store.
func (c *Caller) ReadyStore(ctx context.Context, endpoint string) (string, error) {
	a, err := c.Do(ctx, client.Call{Method: http.MethodGet, Path: wire.RouteReady, Endpoint: endpoint})
	if err != nil {
		return "", err
	}
	return a.Header.Get(wire.HeaderStore), nil
}

// TerraformState reads a state. Its route follows Terraform's protocol, whose client is Terraform.
func (c *Caller) TerraformState(ctx context.Context, name string, query url.Values) (*client.Answer, error) {
	return c.Do(ctx, client.Call{Method: http.MethodGet, Path: wire.RouteTerraform + wire.KeyPath(name), Query: query})
}

// TerraformHistory lists the newest versions of a state.
func (c *Caller) TerraformHistory(ctx context.Context, name string) (*wire.TerraformHistory, error) {
	return decode[wire.TerraformHistory](c.TerraformState(ctx, name, url.Values{"history": {"true"}}))
}

// RollBackTerraform stores the version of a state that query names again.
func (c *Caller) RollBackTerraform(ctx context.Context, name string, query url.Values, reason string) (*wire.TerraformChanged, error) {
	return decode[wire.TerraformChanged](c.Do(ctx, client.Call{
		Method: http.MethodPost, Path: wire.RouteTerraform + wire.KeyPath(name), Query: query,
		Header: http.Header{wire.HeaderReason: {reason}}, WithRequestID: true,
	}))
}

// FencedForOthers is IsFenced for an administrator without rights on key. Only access can needs that.
func (c *Caller) FencedForOthers(ctx context.Context, key string) (bool, error) {
	found, err := decode[wire.Fenced](c.Do(ctx, client.Call{Method: http.MethodGet, Path: wire.RouteAccessFenced + wire.KeyPath(key)}))
	return err == nil && found.Fenced, err
}

// SignOnOffer lists the providers. Sign-on needs a person and a browser, so programs have no use for its calls.
func (c *Caller) SignOnOffer(ctx context.Context) (*wire.SignOnOffer, error) {
	return decode[wire.SignOnOffer](c.Do(ctx, client.Call{Method: http.MethodGet, Path: wire.RouteSignOn}))
}

// BeginSignOn returns where a person signs in.
func (c *Caller) BeginSignOn(ctx context.Context, request wire.SignOnBegin) (*wire.SignOnBegun, error) {
	return decode[wire.SignOnBegun](c.postSignOn(ctx, wire.RouteSignOnBegin, request))
}

// FinishSignOn returns a session. A resend does no harm, because a code works only once.
func (c *Caller) FinishSignOn(ctx context.Context, request wire.SignOnFinish) (*wire.LoggedIn, error) {
	return decode[wire.LoggedIn](c.postSignOn(ctx, wire.RouteSignOnFinish, request))
}

func (c *Caller) postSignOn(ctx context.Context, path string, request any) (*client.Answer, error) {
	body, err := json.Marshal(request)
	if err != nil {
		return nil, fmt.Errorf("encode request: %w", err)
	}
	return c.Do(ctx, client.Call{
		Method: http.MethodPost, Path: path, Header: http.Header{"Content-Type": {wire.TypeJSON}}, Body: body,
		Wait: 20 * time.Second, // the node asks the provider
	})
}

// SignOut ends the caller's session.
func (c *Caller) SignOut(ctx context.Context) error {
	_, err := c.Do(ctx, client.Call{Method: http.MethodPost, Path: wire.RouteSignOut})
	return err
}

// IsUnchanged reports whether it is certain that no key under prefix has changed in a store since a revision.
// It reads only the first event of a watch, which is a bookmark if there are no changes. The client's
// Watch doesn't say whether that bookmark is current.
func IsUnchanged(ctx context.Context, c *client.Client, store, prefix string, since uint64) bool {
	var first wire.WatchEvent
	answer, err := c.Do(ctx, client.Call{
		Method: http.MethodGet, Path: wire.RouteWatch,
		Query:  url.Values{"prefix": {prefix}, "after": {wire.FormatNumber(since)}},
		Header: http.Header{"Accept": {wire.TypeLines}, wire.HeaderStore: {store}},
		Sink:   func(events io.Reader) error { return json.NewDecoder(events).Decode(&first) },
	})
	if err != nil {
		return false
	}
	now, err := wire.ParseNumber(answer.Header.Get(wire.HeaderRevision))
	return err == nil && first.Type == wire.WatchBookmark && first.Revision >= now
}

func decode[T any](answer *client.Answer, err error) (*T, error) {
	if err != nil {
		return nil, err
	}
	body := new(T)
	if err := jsonerror.Unmarshal(answer.Body, body); err != nil {
		return nil, fmt.Errorf("read response: %w", err)
	}
	return body, nil
}
