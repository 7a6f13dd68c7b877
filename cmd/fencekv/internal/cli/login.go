package cli

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
)

// Variables that say where the token for a login comes from. EnvAuthToken comes first, so that
// somebody can act as another principal in the environment of a workload.
const (
	EnvLoginTokenFile    = "FENCEKV_LOGIN_TOKEN_FILE"
	envLoginTokenCommand = "FENCEKV_LOGIN_TOKEN_COMMAND"
	envLoginGitHub       = "FENCEKV_LOGIN_GITHUB"
)

// Login says where the token for a login comes from.
type Login struct {
	File    string `yaml:"login-token-file,omitempty" json:"loginTokenFile,omitempty"`
	Command string `yaml:"login-token-command,omitempty" json:"loginTokenCommand,omitempty"`
	GitHub  string `yaml:"login-github,omitempty" json:"loginGithub,omitempty"` // the audience
}

// LoginSource is a field of a Login, with its names.
type LoginSource struct {
	Value            *string
	Flag, Env, Usage string
}

// Sources returns the fields of l.
func (l *Login) Sources() []LoginSource {
	return []LoginSource{
		{&l.File, "login-token-file", EnvLoginTokenFile, "`file` with a token to log in with"},
		{&l.Command, "login-token-command", envLoginTokenCommand, "shell `command` that prints a token to log in with"},
		{&l.GitHub, "login-github", envLoginGitHub, "log in as this GitHub Actions job, for an `audience`"},
	}
}

func (l *Login) variables() (all []string) {
	for _, s := range l.Sources() {
		if *s.Value != "" {
			all = append(all, s.Env+"="+*s.Value)
		}
	}
	return all
}

// origin continues a sentence after "the token".
func (l *Login) origin() string {
	switch {
	case l.Command != "":
		return "of --login-token-command"
	case l.GitHub != "":
		return "of this GitHub Actions job"
	}
	return "in " + l.File
}

// CredentialFlag returns the flag on the command line that gives a secret or a login, or "".
func CredentialFlag(cmd *cobra.Command) (string, error) {
	var given []string
	for _, s := range append([]LoginSource{{Flag: "auth-token-file"}}, new(Login).Sources()...) {
		if flag := cmd.Flag(s.Flag); flag.Changed && flag.Value.String() != "" {
			given = append(given, "--"+s.Flag)
		}
	}
	return onlyCredential(given)
}

func onlyCredential(names []string) (string, error) {
	if len(names) > 1 {
		return "", fmt.Errorf("%s and %s both give a credential\nLeave out one of them.", names[0], names[1])
	}
	return strings.Join(names, ""), nil
}

// selectLogin decides between a secret and a login, and leaves only the choice in the environment.
// So a child process logs in by itself. A secret would expire while it runs.
func selectLogin(a *App, cmd *cobra.Command) error {
	f := &a.Flags
	flag, err := CredentialFlag(cmd)
	if err != nil {
		return err
	}
	inherits := flag == "" && f.AuthTokenFile == "" && strings.TrimSpace(a.Env(EnvAuthToken)) == ""
	var given []string
	for _, s := range f.Login.Sources() {
		if inherits {
			*s.Value = a.Given(cmd, s.Flag, s.Env)
		}
		if *s.Value != "" {
			given = append(given, s.Env)
		}
		unsetVariables(a, s.Env)
	}
	if chosen, err := onlyCredential(given); chosen == "" {
		return err
	}
	if f.Login.File != "" {
		if f.Login.File, err = filepath.Abs(f.Login.File); err != nil {
			return fmt.Errorf("--login-token-file: %w", err)
		}
	}
	f.AuthTokenFile = ""
	a.Environ = append(WithoutCredential(a.Environ), f.Login.variables()...)
	return nil
}
