package access

import (
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/httpapi/wire"
)

func accessLoginCommand(a *accessApp) *cobra.Command {
	var ttl time.Duration
	person := &signOn{accessApp: a}
	cmd := &cobra.Command{
		Use:   "login",
		Short: "Sign in with your company's account, or log in with a token",
		Long: `Sign in with your company's account, in a browser. Over SSH, open the printed
address on any machine, and paste the code that you get. The context keeps your
session. Without a context, the command prints its secret.

With a flag for a login, it logs in with that token instead, and prints the
secret for curl or Terraform. fencekv's commands and clients don't need that.

The secret expires with the token, which may be in minutes, and after an hour at
most. Terraform then can't save its state. So give --ttl more time than the run
can take, within the issuer's --max-ttl.`,
		Example:           "  fencekv access login --context prod\n  TF_HTTP_PASSWORD=$(fencekv access login --ttl 2h --login-github fencekv)",
		Args:              cobra.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			hasToken := a.Flags.Login != (cli.Login{})
			if !hasToken && a.data == "" && ttl == 0 {
				return person.run(cmd.Context())
			}
			if hasToken && (person.issuer != "" || person.noBrowser) {
				return errors.New("--issuer and --no-browser are for people, but there is a token to log in with\nLeave out one or the other.")
			}
			if !hasToken || a.data != "" {
				return errors.New("there is no token to log in with\nGive --login-token-file, --login-token-command or --login-github, and leave out --data. To sign in as a person, also leave out --ttl.")
			}
			if err := checkTTL("ttl", ttl); err != nil {
				return err
			}
			cfg, err := cli.ClientConfig(a.App)
			if err != nil {
				return err
			}
			cfg.LoginTTL = ttl
			c, err := client.New(cfg)
			if err != nil {
				return err
			}
			me, err := cli.Call(cmd.Context(), &cli.Caller{Client: c, Progress: a.Progress}, c.Whoami)
			if err != nil {
				return err
			}
			if ttl == 0 {
				cli.Notef(a.App, "The secret expires in %s. If your program may run longer, use --ttl.\n", time.Until(me.Expires).Round(time.Second))
			}
			secret := c.AuthToken()
			return a.say(newSecret{wire.Credential{ID: me.Credential, Principal: me.Name, Expires: me.Expires}, secret}, secret+"\n")
		},
	}
	cmd.Flags().DurationVar(&ttl, "ttl", 0, "how long the secret lasts, even if the token expires")
	cmd.Flags().StringVar(&person.issuer, "issuer", "", "`name` of the provider to sign in at, if there are several")
	cmd.Flags().BoolVar(&person.noBrowser, "no-browser", false, "open no browser, and ask for a code (default: over SSH)")
	cmd.Flags().BoolVar(&person.prints, "print", false, "print the secret, and don't keep it for the context")
	return cmd
}
