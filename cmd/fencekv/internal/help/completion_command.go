package help

import (
	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
)

func CompletionCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "completion bash|zsh|fish",
		Short: "Print the script that makes the Tab key work in your shell",
		Long: `Print the script that completes commands, flags, keys, locks and members.
The deb and rpm packages install it for you. Bash needs the package
bash-completion. Names that would need quotes are not completed.`,
		Example: `  fencekv completion bash > ~/.local/share/bash-completion/completions/fencekv
  fencekv completion zsh > "${fpath[1]}/_fencekv"
  fencekv completion fish > ~/.config/fish/completions/fencekv.fish`,
		Args:      cobra.MatchAll(cobra.ExactArgs(1), cobra.OnlyValidArgs),
		ValidArgs: []string{"bash", "zsh", "fish"},
		RunE: func(cmd *cobra.Command, args []string) error {
			switch args[0] {
			case "zsh":
				return cmd.Root().GenZshCompletion(a.Stdout)
			case "fish":
				return cmd.Root().GenFishCompletion(a.Stdout, true)
			}
			return cmd.Root().GenBashCompletionV2(a.Stdout, true)
		},
	}
}
