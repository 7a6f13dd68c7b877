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
	cmd := &cobra.Command{
		Use:   "login",
		Short: "Log in with a token, and print the secret for another program",
		Long: `Log in with a token, and print the secret. Use it for curl or Terraform. The
commands and clients of fencekv log in by themselves.

The secret expires with the token, which may be in minutes, and after an hour at
most. Terraform then can't save its state. So give --ttl more time than the run
can take. The command fails if the issuer's --max-ttl doesn't allow that.`,
		Example:           "  TF_HTTP_PASSWORD=$(fencekv access login --ttl 2h --login-github fencekv)",
		Args:              cobra.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if a.Flags.Login == (cli.Login{}) || a.data != "" {
				return errors.New("there is no token to log in with\nGive --login-token-file, --login-token-command or --login-github, and leave out --data.")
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
	return cmd
}
