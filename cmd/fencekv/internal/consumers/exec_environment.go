package consumers

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/follow"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/internal/sys/platform"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// reservedVariables lists variables that make programs load code or run commands, by the program
// that reads them. A * at the end of a name stands for any ending. Without this list, anybody who
// can write a key could run code on the host.
var reservedVariables = []struct {
	reader string
	names  string
}{
	{"the dynamic loader and the C library", `LD_* DYLD_* LIBPATH SHLIB_PATH GCONV_PATH GLIBC_TUNABLES GETCONF_DIR LOCPATH
		NLSPATH MALLOC_TRACE HOSTALIASES LOCALDOMAIN RES_OPTIONS RESOLV_HOST_CONF OPENSSL_CONF OPENSSL_ENGINES OPENSSL_MODULES`},
	{"shells", `PATH IFS ENV BASH_* BASHOPTS SHELL SHELLOPTS HOME XDG_CONFIG_HOME CDPATH FPATH GLOBIGNORE PS0 PS1 PS2 PS4
		PROMPT_COMMAND ZDOTDIR NULLCMD READNULLCMD`},
	{"Python", `PYTHONPATH PYTHONHOME PYTHONSTARTUP PYTHONINSPECT PYTHONBREAKPOINT PYTHONEXECUTABLE PYTHONPLATLIBDIR
		PYTHONPYCACHEPREFIX PYTHONUSERBASE PYTHONWARNINGS`},
	{"Perl", "PERL5LIB PERL5OPT PERL5DB PERL5SHELL PERLLIB PERLIO_DEBUG"},
	{"Ruby", "RUBYLIB RUBYOPT RUBYSHELL GEM_HOME GEM_PATH BUNDLE_*"},
	{"Node.js", "NODE_OPTIONS NODE_PATH NODE_REPL_EXTERNAL_MODULE NPM_CONFIG_* BUN_OPTIONS ELECTRON_RUN_AS_NODE"},
	{"Java", "JAVA_OPTS CATALINA_OPTS MAVEN_OPTS GRADLE_OPTS SBT_OPTS JAVA_TOOL_OPTIONS JDK_JAVA_OPTIONS _JAVA_OPTIONS CLASSPATH JAVA_HOME"},
	{".NET", "DOTNET_STARTUP_HOOKS DOTNET_ADDITIONAL_DEPS DOTNET_SHARED_STORE DOTNET_ROOT* CORECLR_* COR_* COMPLUS_*"},
	{"PHP", "PHPRC PHP_INI_SCAN_DIR"},
	{"Lua", "LUA_INIT* LUA_PATH* LUA_CPATH*"},
	{"Erlang", "ERL_FLAGS ERL_AFLAGS ERL_ZFLAGS ERL_LIBS"},
	{"Git and SSH", `GIT_SSH* GIT_CONFIG* GIT_ASKPASS GIT_EDITOR GIT_SEQUENCE_EDITOR GIT_PAGER GIT_EXEC_PATH GIT_EXTERNAL_DIFF
		GIT_PROXY_COMMAND GIT_TEMPLATE_DIR GIT_DIR SSH_ASKPASS* SUDO_ASKPASS`},
	{"editors, pagers and psql", "VIMINIT GVIMINIT EXINIT LESS LESSKEY* LESSEDIT PSQLRC PSQL_*"},
	{"graphical programs", "GIO_EXTRA_MODULES GIO_MODULE_DIR GTK_PATH GTK_MODULES GTK2_* GTK3_* QT_PLUGIN_PATH QT_QPA_*"},
	{"Rust's tools", "RUSTC* RUSTFLAGS RUSTDOC* CARGO_*"},
	{"programs that run others", "EDITOR VISUAL PAGER MANPAGER BROWSER LESSOPEN LESSCLOSE MAKEFLAGS MFLAGS MAKEFILES GOFLAGS"},
	{"fencekv", "FENCEKV_*"},
}

// readerOf returns what a reserved variable controls, or an empty string for any other variable.
func readerOf(variable string) string {
	for _, reserved := range reservedVariables {
		for name := range strings.FieldsSeq(reserved.names) {
			begin, open := strings.CutSuffix(name, "*")
			if variable == name || open && strings.HasPrefix(variable, begin) {
				return reserved.reader
			}
		}
	}
	return ""
}

// childEnvironment returns the caller's variables, and the address that keeps a child on the same cluster.
func childEnvironment(a *cli.App) []string {
	return append(slices.Clip(a.Environ), cli.EnvAddr+"="+strings.Join(a.Flags.Endpoints, ","))
}

// environment returns the environment of the command: the variables of the caller, and the chosen
// keys of a tree. It returns these keys, too. If both set a variable, the key counts, unless that
// is its second name. If the command could not start with it, or must not, environment returns an
// error that names the key.
func (x *executor) environment(t *client.Tree) (env, keys []string, err error) {
	set, keys, err := x.cfg.variables(t)
	if err != nil {
		return nil, nil, err
	}
	env = []string{} // not nil, because exec.Cmd would use the environment of this process
	if !x.cfg.pristine {
		env = childEnvironment(x.app)
		if !x.cfg.keepCredential {
			env = cli.WithoutCredential(env)
		} else if file := x.app.Flags.AuthTokenFile; file != "" && x.app.Env(cli.EnvContextAddr) != "" {
			secret, err := textfile.Read(file, textfile.MaxSettings)
			if err != nil {
				return nil, nil, err
			}
			env = append(env, cli.EnvAuthToken+"="+strings.TrimSpace(string(secret)))
		}
	}
	inherited, accepted := env, maxArguments()
	x.warnOfExclude(t, keys)
	x.keepInherited(inherited, set)
	env = withVariables(inherited, set)
	if argumentBytes(x.path, x.cfg.argv, env) > accepted {
		// The command may still fit with one name for each key.
		maps.DeleteFunc(set, func(_ string, v variable) bool { return v.second })
		if env = withVariables(inherited, set); argumentBytes(x.path, x.cfg.argv, env) <= accepted {
			cli.Notef(x.app, "fencekv: the keys under %s get only their names in capitals, because there is no room for both names\n", x.cfg.Prefix)
		}
	}
	needed := argumentBytes(x.path, x.cfg.argv, env)
	if needed > accepted && len(keys) > 0 {
		longest := slices.MaxFunc(keys, func(a, b string) int { return len(t.Keys[a].Value) - len(t.Keys[b].Value) })
		return nil, nil, fmt.Errorf("the keys under %s are too long together: variables and arguments would have %d bytes, and can have %d; the longest value is that of %s",
			x.cfg.Prefix, needed, accepted, longest)
	}
	return env, keys, nil
}

// keepInherited removes the second names that the caller's environment has, too.
func (x *executor) keepInherited(inherited []string, set map[string]variable) {
	for _, pair := range inherited {
		name, value, _ := strings.Cut(pair, "=")
		if v := set[name]; v.second {
			delete(set, name)
			if v.value != value {
				cli.Notef(x.app, "fencekv: %s is set already, so %s gets only its name in capitals. Unset it to give the key both names\n", name, v.key)
			}
		}
	}
}

// variable is what a key gives to the command under one name.
type variable struct {
	key, value string
	second     bool // the key also arrives under its capital name
}

// withVariables returns an environment in which the variables replace those of the same name.
func withVariables(env []string, set map[string]variable) []string {
	env = slices.Clone(env)
	for _, name := range slices.Sorted(maps.Keys(set)) {
		env = append(env, name+"="+set[name].value)
	}
	return (&exec.Cmd{Env: env}).Environ() // removes all but the last variable of each name
}

// variables returns the variables by name, and the keys that they come from, in order. A later
// prefix overrides the variables of an earlier one.
func (c *execConfig) variables(t *client.Tree) (set map[string]variable, keys []string, err error) {
	set = map[string]variable{}
	all := slices.DeleteFunc(slices.Sorted(maps.Keys(t.Keys)), func(key string) bool { return follow.IsJobRecord(t.Keys[key]) })
	for _, prefix := range c.Prefix {
		named, err := nameVariables(c.chosen(all, prefix), prefix)
		if err != nil {
			return nil, nil, err
		}
		for name, v := range named {
			v.value = follow.ValueOf(t.Keys[v.key]).Text()
			set[name] = v
		}
	}
	if len(set) == 0 && len(all) > 0 && !c.AllowEmpty {
		return nil, nil, fmt.Errorf("--keys and --exclude leave none of the %d keys under %s", len(all), c.Prefix)
	}
	for _, name := range slices.Sorted(maps.Keys(set)) {
		v := set[name]
		if v.second && len(name+"="+v.value) >= maxArgument() {
			delete(set, name) // the capital name is shorter, and may still fit
			continue
		}
		if err := c.checkVariable(name, v); err != nil {
			return nil, nil, err
		}
		keys = append(keys, v.key)
	}
	slices.Sort(keys)
	return set, slices.Compact(keys), nil
}

// checkVariable returns an error if the command can't get a variable, or must not.
func (c *execConfig) checkVariable(name string, v variable) error {
	// A second name is only reserved if the capital one is.
	capitals := strings.ToUpper(name)
	if reader := readerOf(capitals); reader != "" && !v.second && !slices.Contains(c.allowed, capitals) {
		return fmt.Errorf("%s is refused: it would be the variable %s, which controls %s; --allow-env %s allows it", v.key, name, reader, capitals)
	}
	if strings.ContainsRune(v.value, 0) {
		return fmt.Errorf("%s has a NUL byte, which no variable can have", v.key)
	}
	if size, most := len(name)+1+len(v.value), maxArgument(); size >= most {
		return fmt.Errorf("%s is too long for a variable: %s=value would have %d bytes, and can have %d", v.key, name, size, most-1)
	}
	return nil
}

// chosen returns the keys under prefix that the command gets.
func (c *execConfig) chosen(keys []string, prefix string) []string {
	return slices.DeleteFunc(slices.Clone(keys), func(key string) bool {
		name, inside := strings.CutPrefix(key, prefix)
		return !inside || len(c.keys) > 0 && !trees.Patterns(c.keys).Match(name) || trees.Patterns(c.exclude).MatchSections(name)
	})
}

// The limits of execve(2) on Linux. Other systems accept about as much.

// maxArgument returns the bytes that one variable or argument can have, with its zero byte.
func maxArgument() int { return 32 * os.Getpagesize() }

// maxArguments returns the bytes that all of them can have together. They take up to a quarter of
// the stack.
func maxArguments() int {
	most := uint64(6 << 20)
	if stack, ok := platform.MaxStack(); ok {
		most = min(most, stack/4)
	}
	return int(max(most, 128<<10))
}

// argumentBytes returns the bytes that count against maxArguments.
func argumentBytes(path string, argv, env []string) int {
	const pointer = 8
	size := len(path) + 1 + 4096 // the second part is for the interpreter, if the command is a script
	for _, text := range slices.Concat(argv, env) {
		size += len(text) + 1 + pointer
	}
	return size
}
