package compat

// The cases of the switch.
var (
	DirectoryBytes = &Case{
		Name: "directory-bytes", Until: "0.2",
		Result: "In a directory, values keep their line ends and their encoding, and lose only a final newline",
	}
	DirectoryBackups = &Case{
		Name: "directory-backups", Until: "0.2",
		Result: "In a directory, `DB.BAK` is a key. Only `.bak` and `.orig` in lower case mark a backup",
	}
	RepeatedSections = &Case{
		Name: "repeated-sections", Until: "0.2",
		Result: "YAML and JSON may repeat a section, if no key gets two values",
	}
	CopiedText = &Case{
		Name: "copied-text", Until: "0.2",
		Result: "YAML and .env may have invisible characters and curly quotes outside of quotes",
	}
	CarriageReturns = &Case{
		Name: "carriage-returns", Until: "0.2",
		Result: "In a file, a carriage return alone does not end a line",
	}
	PutBytes = &Case{
		Name: "put-bytes", Until: "0.2",
		Result: "`put` converts no file, not even a schema or one with a byte order mark",
	}
	FullPlans = &Case{
		Name: "full-plans", Until: "0.2",
		Result:   "Long plans are complete",
		Defaults: []Default{{"apply", "full", "true"}, {"diff", "full", "true"}},
	}
	EnvQuotes = &Case{
		Name: "env-quotes", Until: "0.2",
		Result: "`export` to .env uses double quotes, with `\\n` for a newline",
	}
	VersionNames = &Case{
		Name: "version-names", Until: "0.2",
		Result: "`get KEY@v1` reads only a key with that name",
	}
	NullText = &Case{
		Name: "null-text", Until: "0.2",
		Result: "`exec` and `render` give a null as the text `null`",
	}
	LastPrefix = &Case{
		Name: "last-prefix", Until: "0.2",
		Result: "Only the last `--prefix` counts",
	}
	CapitalNames = &Case{
		Name: "capital-names", Until: "0.2",
		Result: "`exec` sets only the name in capitals, even if no letter of the key is left in it",
	}
	TemplateBytes = &Case{
		Name: "template-bytes", Until: "0.2",
		Result:   "`render` keeps a template's line ends and its byte order mark",
		Defaults: []Default{{"render", "keep-newline", "true"}},
	}
	RenderTimeouts = &Case{
		Name: "render-timeouts", Until: "0.2",
		Result:   "`render --exec` and `--check` have no timeout",
		Defaults: []Default{{"render", "exec-timeout", "0"}, {"render", "check-timeout", "0"}},
	}
	RenderHangup = &Case{
		Name: "render-hangup", Until: "0.2",
		Result: "SIGHUP ends `render --watch`",
	}
	LockLeftovers = &Case{
		Name: "lock-leftovers", Until: "0.2",
		Result:   "`lock` releases when the command exits, although its background processes still run",
		Defaults: []Default{{"lock", "leftovers", "keep"}},
	}
	LeasedHistory = &Case{
		Name: "leased-history", Until: "0.3",
		Result: "The history of a tree, and a diff of stored trees, include the keys that expire",
	}
	RolloutTable = &Case{
		Name: "rollout-table", Until: "0.3",
		Result: "`rollout status` without a prefix prints one table, without the followed prefixes",
	}
	TLSHeading = &Case{
		Name: "tls-heading", Until: "0.3",
		Result: "The tables of `tls` have the heading `ENDS` instead of `EXPIRES`",
	}
	PutGuess = &Case{
		Name: "put-guess", Until: "0.4",
		Result: "`put` keeps no type, so `false` over a string is a boolean",
	}
	StatedTypes = &Case{
		Name: "stated-types", Since: "0.4", Until: "0.4",
		Result: "`diff` and `apply` don't guess that a file is an edited export. Only unchanged values in a file with nothing but text keep their types",
	}
	UntestedRollouts = &Case{
		Name: "untested-rollouts", Until: "0.5",
		Result: "`apply --rollout` undoes a change that earlier failures keep consumers from testing",
	}
	// JavaBatches is read by the Java client, in Compat.java.
	JavaBatches = &Case{
		Name: "java-batches", Since: "0.5", Until: "0.5",
		Result: "In Java, a batch that fails on PostgreSQL in auto-commit mode is rolled back as a whole",
	}
)

// Cases returns all cases, in the order of the upgrade guide.
func Cases() []*Case {
	return []*Case{
		DirectoryBytes, DirectoryBackups, RepeatedSections, CopiedText, CarriageReturns,
		PutBytes, FullPlans, EnvQuotes, VersionNames,
		NullText, LastPrefix, CapitalNames, TemplateBytes, RenderTimeouts, RenderHangup, LockLeftovers,
		LeasedHistory, RolloutTable, TLSHeading,
		PutGuess, StatedTypes,
		UntestedRollouts,
		JavaBatches,
	}
}
