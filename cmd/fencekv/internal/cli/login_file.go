package cli

import (
	"context"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/fencekv/fencekv/internal/sys/durable"
)

// maxTokenAge is when a token file is replaced at the latest, in case this machine's clock is behind.
const maxTokenAge = 2 * time.Minute

// TokenFile passes the tokens of a command or of GitHub on to a child process. Client libraries know
// neither source, and a command may not work in the child's directory. The zero value passes nothing on.
type TokenFile struct {
	path    string
	stop    func()
	keeping sync.WaitGroup
}

// KeepTokenFile keeps a fresh token in a private file until Close, if the login has no file already.
func KeepTokenFile(ctx context.Context, a *App) (*TokenFile, error) {
	f := &TokenFile{}
	fetch, err := tokenFunc(a)
	if fetch == nil || err != nil {
		return f, err
	}
	dir, err := filepath.Abs(os.TempDir())
	if err == nil {
		dir, err = os.MkdirTemp(dir, "fencekv-login-")
	}
	if err != nil { // fencekv commands can still log in
		Notef(a, "fencekv: client libraries in the command can't log in; set TMPDIR to a writable directory: %v\n", err)
		return f, nil
	}
	background, stop := context.WithCancel(context.Background()) // the child may outlive a signal
	f.path, f.stop = filepath.Join(dir, "token"), stop
	due, err := f.refresh(ctx, a.Flags.Timeout, fetch)
	if err != nil {
		f.Close()
		return nil, err
	}
	f.keeping.Go(func() { f.keep(background, a, fetch, due) })
	return f, nil
}

// keep looks at the wall clock often, because timers don't count the time of a suspend.
func (f *TokenFile) keep(ctx context.Context, a *App, fetch func(context.Context) (string, error), due time.Time) {
	for failures := 0; ; {
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Second):
		}
		if wait := time.Until(due.Round(0)); wait > 0 && wait <= maxTokenAge {
			continue
		}
		var err error
		if due, err = f.refresh(ctx, a.Flags.Timeout, fetch); err == nil {
			failures = 0
			continue
		}
		if failures++; failures == 1 && ctx.Err() == nil {
			Notef(a, "fencekv: can't renew the command's login token, and will retry: %v\n", err)
		}
		due = time.Now().Add(time.Duration(min(failures-1, 10)) * time.Second)
	}
}

// refresh replaces the token, and returns when the next one is due.
func (f *TokenFile) refresh(ctx context.Context, timeout time.Duration, fetch func(context.Context) (string, error)) (time.Time, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	token, err := fetch(ctx)
	if err != nil {
		return time.Time{}, err
	}
	var claims jwt.Claims
	parsed, err := jwt.ParseSigned(token, []jose.SignatureAlgorithm{jose.RS256, jose.ES256, jose.EdDSA})
	age := maxTokenAge
	if err == nil && parsed.UnsafeClaimsWithoutVerification(&claims) == nil && claims.Expiry != nil { // the nodes verify it
		age = min(age, time.Until(claims.Expiry.Time())/4)
	}
	return time.Now().Add(age), durable.WriteFile(f.path, 0o600, func(file *os.File) error {
		_, err := file.WriteString(token)
		return err
	})
}

// Environ returns environ with the file as its only credential.
func (f *TokenFile) Environ(environ []string) []string {
	if f.path == "" {
		return environ
	}
	return append(WithoutCredential(environ), EnvLoginTokenFile+"="+f.path)
}

// Close removes the file.
func (f *TokenFile) Close() {
	if f.path != "" {
		f.stop()
		f.keeping.Wait()
		_ = os.RemoveAll(filepath.Dir(f.path)) // the token expires anyway
	}
}
