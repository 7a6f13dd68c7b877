package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/cenkalti/backoff/v7"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/sys/envproxy"
	"github.com/fencekv/fencekv/internal/text/jsonerror"
	"github.com/fencekv/fencekv/internal/text/redact"
)

const (
	maxToken      = 64 << 10 // bytes, as in the client
	maxComplaint  = 4 << 10  // bytes of a command's stderr in an error
	gitHubTries   = 4
	gitHubTimeout = 5 * time.Second // of one try
)

// tokenError is a failure to get a token. It has nothing to do with the nodes.
type tokenError struct{ wrong, advice string }

func (e *tokenError) Error() string { return e.wrong }

// tokenFunc returns client.Config.LoginToken, which may be nil.
func tokenFunc(a *App) (func(context.Context) (string, error), error) {
	if script := a.Env(envLoginTokenCommand); script != "" {
		c := proc.Shell(script)
		c.Env, c.Background = WithoutCredential(a.Environ), true // a fencekv in the script must not run it again
		return checked("--login-token-command", "Run that command by itself. It must print only the token, within --timeout.",
			func(ctx context.Context) (string, error) { return printedToken(ctx, c) }), proc.Supported()
	}
	audience := a.Env(envLoginGitHub)
	if audience == "" {
		return nil, nil
	}
	request, err := gitHubRequest(a, audience)
	return checked("GitHub's token service", "Check the runner's network, and that the job is still running.",
		func(ctx context.Context) (string, error) { return gitHubToken(request.WithContext(ctx)) }), err
}

// checked makes each failure of get a *tokenError. It never quotes what get has returned.
func checked(source, advice string, get func(context.Context) (string, error)) func(context.Context) (string, error) {
	return func(ctx context.Context) (string, error) {
		token, err := get(ctx)
		if errors.Is(err, context.DeadlineExceeded) && ctx.Err() != nil {
			err = errors.New("it timed out")
		} else if err == nil && strings.TrimSpace(token) == "" {
			err = errors.New("the result is empty")
		} else if err == nil && (len(strings.Fields(token)) != 1 || len(strings.TrimSpace(token)) > maxToken) {
			err = errors.New("the result is not one word of at most 64 KiB")
		}
		if err != nil {
			return "", &tokenError{fmt.Sprintf("got no token from %s: %v", source, err), advice}
		}
		return strings.TrimSpace(token), nil
	}
}

// printedToken leaves no process behind. proc.Run would, and fencekv would then stop adopting the
// orphans of the command under a lock.
func printedToken(ctx context.Context, c proc.Command) (string, error) {
	var token tokenBuffer
	var complaint tokenBuffer // not its end, which may begin in the middle of a secret
	c.Stdout, c.Stderr = &token, &complaint
	w, err := proc.Start(c)
	if err != nil {
		return "", err
	}
	select {
	case <-w.Ended:
		err = w.Err()
	case <-ctx.Done():
		err = ctx.Err()
	}
	w.End(0)
	<-w.Gone
	w.Close()
	if words := strings.Fields(string(complaint)); err != nil && len(words) > 0 {
		text := redact.Credentials(strings.Join(words, " "))
		err = fmt.Errorf("%w: %s", err, text[max(0, len(text)-maxComplaint):])
	}
	return string(token), err
}

// tokenBuffer drops what is far beyond maxToken.
type tokenBuffer []byte

func (b *tokenBuffer) Write(p []byte) (int, error) {
	*b = append(*b, p[:min(len(p), 2*maxToken-len(*b))]...)
	return len(p), nil
}

// gitHubRequest returns the request for a token, as the variables of the job describe it.
func gitHubRequest(a *App, audience string) (*http.Request, error) {
	address, bearer := a.Env("ACTIONS_ID_TOKEN_REQUEST_URL"), a.Env("ACTIONS_ID_TOKEN_REQUEST_TOKEN")
	if address == "" || bearer == "" {
		return nil, errors.New("GitHub Actions offers no token here\nGive the job `permissions: {id-token: write}`. In a container, pass on ACTIONS_ID_TOKEN_REQUEST_URL and ACTIONS_ID_TOKEN_REQUEST_TOKEN.")
	}
	request, err := http.NewRequest(http.MethodGet, address, nil)
	if err != nil || !wire.IsPrivate(request.URL) {
		return nil, errors.New("ACTIONS_ID_TOKEN_REQUEST_URL must be an https:// URL")
	}
	query := request.URL.Query()
	query.Set("audience", audience)
	request.URL.RawQuery = query.Encode()
	request.Header.Set("Authorization", "Bearer "+bearer)
	request.Header.Set("Accept", "application/json")
	return request, nil
}

func gitHubToken(request *http.Request) (string, error) {
	web := &http.Client{
		Timeout: gitHubTimeout, Transport: &http.Transport{Proxy: envproxy.Choose, DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	token, err := backoff.Retry(request.Context(), func() (string, error) {
		var route envproxy.Route
		response, err := web.Do(request.WithContext(route.Track(request.Context())))
		if err != nil {
			if u, ok := errors.AsType[*url.Error](err); ok {
				err = u.Err // the URL is the job's own
			}
			return "", route.Explain(err)
		}
		defer response.Body.Close()
		switch status := response.StatusCode; {
		case status >= http.StatusInternalServerError || status == http.StatusTooManyRequests:
			return "", fmt.Errorf("status %d", status)
		case status != http.StatusOK:
			return "", backoff.Permanent(fmt.Errorf("status %d", status))
		}
		var body struct{ Value string }
		text, err := io.ReadAll(io.LimitReader(response.Body, 2*maxToken))
		if err == nil {
			err = jsonerror.Unmarshal(text, &body)
		}
		return body.Value, err
	}, backoff.WithMaxTries(gitHubTries))
	return token, backoff.LastError(err) // without the library's words on why it gave up
}
