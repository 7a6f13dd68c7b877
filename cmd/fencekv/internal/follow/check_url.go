package follow

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"
)

// Limits for reading a body that nobody needs.
const (
	maxDrainBytes = 1 << 20
	maxDrainTime  = 500 * time.Millisecond
)

var errNoResult = errors.New("no result in time")

// probeURL wants a 2xx. Its error has no text of the response, and not the URL, which may have a token.
func probeURL(ctx context.Context, target string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, target, nil)
	if err != nil {
		return errors.New("it is not a valid URL")
	}
	// This uses no proxy, and follows no redirect. An old connection could lead to an old worker.
	client := &http.Client{
		Transport:     &http.Transport{DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	defer client.CloseIdleConnections() // a TLS handshake that hangs would outlive its request
	response, err := client.Do(request)
	if err != nil {
		return describeRequestError(ctx, err)
	}
	defer response.Body.Close()
	// A service that is still writing would get a reset, and log an error or die of SIGPIPE.
	defer time.AfterFunc(drainTime(ctx), cancel).Stop()
	_, _ = io.CopyN(io.Discard, response.Body, maxDrainBytes) // only the status counts
	if response.StatusCode/100 != 2 {
		return fmt.Errorf("HTTP status %d", response.StatusCode)
	}
	return nil
}

// drainTime leaves the result time to count.
func drainTime(ctx context.Context) time.Duration {
	deadline, ok := ctx.Deadline()
	if !ok {
		return maxDrainTime
	}
	return min(maxDrainTime, time.Until(deadline)/2)
}

func describeRequestError(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return errNoResult
	}
	if cause, ok := errors.AsType[*net.OpError](err); ok {
		return cause
	}
	if cause, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return cause
	}
	return errors.New("no valid HTTP response") // net/http would quote what it got instead
}
