package cli

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
)

// EnvLoginTokenFile names a file with a token to log in with. EnvAuthToken comes first, so that
// somebody can act as another principal in the environment of a workload.
const EnvLoginTokenFile = "FENCEKV_LOGIN_TOKEN_FILE"

// selectLogin decides between a secret and a login, and leaves only the choice in the environment.
// So a child process gets the file and logs in by itself. A secret would expire while it runs.
func selectLogin(a *App, cmd *cobra.Command) error {
	f := &a.Flags
	file := a.Given(cmd, "login-token-file", EnvLoginTokenFile)
	switch chosen := cmd.Flag("login-token-file").Changed; {
	case file == "":
	case chosen && cmd.Flag("auth-token-file").Changed && f.AuthTokenFile != "":
		return errors.New("--auth-token-file and --login-token-file both give a credential\nLeave out one of them.")
	case !chosen && (f.AuthTokenFile != "" || strings.TrimSpace(a.Env(EnvAuthToken)) != ""):
		file = ""
	}
	unsetVariables(a, EnvLoginTokenFile)
	if f.LoginTokenFile = file; file == "" {
		return nil
	}
	var err error
	if f.LoginTokenFile, err = filepath.Abs(file); err != nil {
		return fmt.Errorf("--login-token-file: %w", err)
	}
	f.AuthTokenFile = ""
	unsetVariables(a, EnvAuthToken)
	a.Environ = append(a.Environ, EnvLoginTokenFile+"="+f.LoginTokenFile)
	return nil
}
