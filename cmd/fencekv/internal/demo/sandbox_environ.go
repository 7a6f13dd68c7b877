package demo

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
)

var (
	// ownVariable matches all spellings that Spring Boot accepts, such as fencekv.addr.
	ownVariable = regexp.MustCompile(`(?i)^fencekv[_.-]`)
	// javaAddress matches the variables that set fencekv.addr with a higher rank than FENCEKV_ADDR.
	javaAddress = regexp.MustCompile(`(?is)^\w+_(OPTS|OPTIONS|ARGS)=.*-Dfencekv\.addr\b|` +
		`^SPRING[_.]APPLICATION[_.]JSON=.*"fencekv(\.addr\b|"\s*:.*"addr\b)`)
)

// emptied are set to nothing for a command. That overrides an application's own files, such as application.yaml
// and .env. Its tests then need no credential, and neither read nor replace the starter's cache.
var emptied = []string{
	cli.EnvAuthToken, "FENCEKV_AUTH_TOKEN_FILE", cli.EnvLoginTokenFile, cli.EnvCACert, cli.EnvCert, cli.EnvKey,
	"FENCEKV_SSL_BUNDLE", "FENCEKV_CACHE_DIR",
}

// clientEnviron returns the environment of a program that may reach only the sandbox. Its contexts are in an
// empty file, so --context finds none, and no session of a sign-in.
func (s *sandbox) clientEnviron() []string {
	environ := withoutSettings(s.app.Environ)
	for _, name := range emptied {
		environ = append(environ, name+"=")
	}
	return append(environ, cli.EnvAddr+"="+s.addr(), cli.EnvContextFile+"="+filepath.Join(s.scratch, "contexts.yaml"))
}

// nodeEnviron returns the environment of a node. With the user's variables, it could join another cluster, prune
// that one's backups, or report to systemd in the name of dev.
func nodeEnviron(environ []string) []string {
	return append(withoutSettings(environ), "NOTIFY_SOCKET=")
}

// withoutSettings removes all variables of fencekv, also those that no release has yet.
func withoutSettings(environ []string) []string {
	return slices.DeleteFunc(slices.Clone(environ), ownVariable.MatchString)
}

// checkJavaSettings refuses a variable that would send the starter to another cluster. It can't be removed,
// because it may have other settings, too.
func checkJavaSettings(environ []string) error {
	for _, pair := range environ {
		if javaAddress.MatchString(pair) {
			name, _, _ := strings.Cut(pair, "=")
			return fmt.Errorf("%s sets fencekv.addr, so the command could reach another cluster\nRemove that setting from it.", name)
		}
	}
	return nil
}
