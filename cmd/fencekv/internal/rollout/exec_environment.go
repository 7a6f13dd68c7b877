package rollout

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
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
// keys of a tree. It returns these keys, too. If both set a variable, the key counts. If the command
// could not start with it, or must not, environment returns an error that names the key.
func (x *executor) environment(t *client.Tree) (env, keys []string, err error) {
	if keys, err = x.cfg.chosen(t); err != nil {
		return nil, nil, err
	}
	fromKeys, err := variables(t, keys, x.cfg.Prefix, x.cfg.allowed)
	if err != nil {
		return nil, nil, err
	}
	env = []string{} // not nil, because exec.Cmd would use the environment of this process
	if !x.cfg.pristine {
		env = childEnvironment(x.app)
		if !x.cfg.keepCredential {
			env = cli.WithoutCredential(env)
		} else if file := x.app.Flags.AuthTokenFile; file != "" && x.app.Env(cli.EnvContextAddr) != "" {
			secret, err := os.ReadFile(file)
			if err != nil {
				return nil, nil, err
			}
			env = append(env, cli.EnvAuthToken+"="+strings.TrimSpace(string(secret)))
		}
	}
	// Environ removes all but the last variable of each name.
	env = (&exec.Cmd{Env: append(env, fromKeys...)}).Environ()
	needed, accepted := argumentBytes(x.path, x.cfg.argv, env), maxArguments()
	if needed > accepted && len(keys) > 0 {
		longest := slices.MaxFunc(keys, func(a, b string) int { return len(t.Keys[a].Value) - len(t.Keys[b].Value) })
		return nil, nil, fmt.Errorf("the keys under %s are too long together: variables and arguments would have %d bytes, and can have %d; the longest value is that of %s",
			x.cfg.Prefix, needed, accepted, longest)
	}
	return env, keys, nil
}

// chosen returns the keys of a tree that the command gets, in order.
func (c *execConfig) chosen(t *client.Tree) ([]string, error) {
	keys := slices.Sorted(maps.Keys(t.Keys))
	keys = slices.DeleteFunc(keys, func(key string) bool {
		name := strings.TrimPrefix(key, c.Prefix)
		return len(c.keys) > 0 && !matchesAny(c.keys, name) || matchesAny(c.exclude, name)
	})
	if len(keys) == 0 && len(t.Keys) > 0 && !c.AllowEmpty {
		return nil, fmt.Errorf("--keys and --exclude leave none of the %d keys under %s", len(t.Keys), c.Prefix)
	}
	return keys, nil
}

// matchesAny reports whether a name matches one of the patterns.
func matchesAny(patterns []string, name string) bool {
	// In path.Match a * does not stand for a slash, but it does for any other character. No name has
	// a zero byte.
	slashes := strings.NewReplacer("/", "\x00")
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		matched, _ := path.Match(slashes.Replace(pattern), slashes.Replace(name)) // complete has checked the pattern
		return matched
	})
}

// variables returns keys of a tree as variables, in the form NAME=value and sorted. The name is the
// key without the prefix, in capitals. Characters other than letters and digits become underscores.
// It refuses reserved names that are not in allowed.
func variables(t *client.Tree, keys []string, prefix string, allowed []string) ([]string, error) {
	of := map[string]string{} // key by name
	var env []string
	for _, key := range keys {
		name := variable(strings.TrimPrefix(key, prefix))
		if other, twice := of[name]; twice {
			return nil, fmt.Errorf("%s and %s would both be the variable %s", other, key, name)
		}
		of[name] = key
		if reader := readerOf(name); reader != "" && !slices.Contains(allowed, name) {
			return nil, fmt.Errorf("%s is refused: it would be the variable %s, which controls %s; --allow-env %s allows it", key, name, reader, name)
		}
		if bytes.ContainsRune(t.Keys[key].Value, 0) {
			return nil, fmt.Errorf("%s has a NUL byte, which no variable can have", key)
		}
		pair := name + "=" + string(t.Keys[key].Value)
		if most := maxArgument(); len(pair) >= most {
			return nil, fmt.Errorf("%s is too long for a variable: %s=value would have %d bytes, and can have %d", key, name, len(pair), most-1)
		}
		env = append(env, pair)
	}
	slices.Sort(env)
	return env, nil
}

// The limits of execve(2) on Linux. Other systems accept about as much.

// maxArgument returns the bytes that one variable or argument can have, with its zero byte.
func maxArgument() int { return 32 * os.Getpagesize() }

// maxArguments returns the bytes that all of them can have together. They take up to a quarter of
// the stack.
func maxArguments() int {
	most := uint64(6 << 20)
	var stack unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_STACK, &stack); err == nil {
		most = min(most, uint64(stack.Cur)/4)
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

func variable(key string) string {
	name := strings.Map(func(r rune) rune {
		if r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' {
			return r
		}
		return '_'
	}, strings.ToUpper(key))
	if name[0] >= '0' && name[0] <= '9' {
		return "_" + name
	}
	return name
}
