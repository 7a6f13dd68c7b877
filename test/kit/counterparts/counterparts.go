// Package counterparts finds the outside programs that pins.txt lists, and checks their versions.
// The script install, beside it, puts them into a cache.
//
// A test that needs one version calls [Need]. A test that works with any version calls [Chosen], and
// uses the machine's own program unless the environment chooses a pin:
//
//	FENCEKV_WITH='mysql-8.4 connector-j-9' go test .
package counterparts

import (
	"cmp"
	_ "embed"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// Variable names the environment variable that chooses pins. Spaces separate them.
const Variable = "FENCEKV_WITH"

//go:embed pins.txt
var pins string

// These are read at the start, because some tests clear their environment.
var (
	choices = os.Getenv(Variable)
	metDir  = os.Getenv("FENCEKV_TEST_MET") // gets a file for each pin that was met, for the script matrix
)

// Offline has the environment variables that keep counterparts from contacting their makers.
var Offline = []string{"SOPS_DISABLE_VERSION_CHECK=true", "DENO_NO_UPDATE_CHECK=1", "DO_NOT_TRACK=1", "CHECKPOINT_DISABLE=1"}

var versionPattern = regexp.MustCompile(`\d+(\.\d+)*`)

// Pin is a line of pins.txt.
type Pin struct {
	Name     string // such as mysql-8.4
	Kind     string // such as mysql
	Series   string // such as 8.4
	Packages []string
	program  string
}

// Counterpart is a pin that was found on this machine.
type Counterpart struct {
	Pin
	Bin  string   // the folder of its programs
	Jars []string // its Java libraries, with those that they need
}

// Pins returns all pins.
func Pins() []Pin {
	var all []Pin
	for line := range strings.Lines(pins) {
		fields := strings.Fields(line)
		if len(fields) == 0 || strings.HasPrefix(line, "#") {
			continue
		}
		name := fields[0]
		dash := strings.LastIndex(name, "-")
		all = append(all, Pin{Name: name, Kind: name[:dash], Series: name[dash+1:], program: fields[1], Packages: fields[3:]})
	}
	return all
}

// Chosen returns the counterpart of a kind, such as "mysql", that [Variable] chooses, or nil.
// If that one is missing, the test fails.
func Chosen(t testing.TB, kind string) *Counterpart {
	t.Helper()
	chosen, err := Choice(kind)
	if err != nil {
		t.Fatal(err)
	}
	return chosen
}

// Choice is [Chosen] for callers without a test.
func Choice(kind string) (*Counterpart, error) {
	var chosen *Counterpart
	for name := range strings.FieldsSeq(choices) {
		pin, err := named(name)
		if err != nil {
			return nil, err
		}
		if pin.Kind != kind {
			continue
		}
		if chosen != nil {
			return nil, fmt.Errorf("%s has both %s and %s. Choose one", Variable, chosen.Name, name)
		}
		if chosen, err = pin.find(); err != nil {
			return nil, err
		}
	}
	return chosen, nil
}

// Need returns the counterpart with a name such as "zod-4". If it is missing, the test skips,
// or fails if [Variable] chooses it.
func Need(t testing.TB, name string) *Counterpart {
	t.Helper()
	pin, err := named(name)
	if err != nil {
		t.Fatal(err)
	}
	if chosen := Chosen(t, pin.Kind); chosen != nil && chosen.Name == name {
		return chosen
	}
	found, err := pin.find()
	if err != nil {
		t.Skip(err)
	}
	return found
}

// Program returns the path of one of c's programs. If c is nil, it returns the name, for the PATH.
func (c *Counterpart) Program(name string) string {
	if c == nil {
		return name
	}
	return filepath.Join(c.Bin, name)
}

// Met fails the test unless the first number in reported is a version of c's series. Pass what the
// running program says of itself, such as the result of SELECT version(). A nil c accepts any.
func (c *Counterpart) Met(t testing.TB, reported string) {
	t.Helper()
	if c == nil {
		return
	}
	if err := c.CheckVersion(reported); err != nil {
		t.Fatal(err)
	}
	t.Logf("met %s %s", c.Kind, versionPattern.FindString(reported))
}

// CheckVersion is [Counterpart.Met] for callers without a test.
func (p Pin) CheckVersion(reported string) error {
	if !p.hasVersion(reported) {
		return fmt.Errorf("want %s %s, but met %q", p.Kind, p.Series, reported)
	}
	if metDir == "" {
		return nil
	}
	return os.WriteFile(filepath.Join(metDir, p.Name), []byte(versionPattern.FindString(reported)), 0o600)
}

// Main returns the path of the program that pins.txt names, after it has asked it for its version.
func (c *Counterpart) Main(t testing.TB) string {
	t.Helper()
	program := c.Program(c.program)
	reported, err := askVersion(program)
	if err != nil {
		t.Fatalf("%s: %v\n%s", program, err, reported)
	}
	c.Met(t, reported)
	return program
}

func askVersion(program string) (string, error) {
	cmd := exec.Command(program, "--version")
	cmd.Env = append(cmd.Environ(), Offline...)
	output, err := cmd.CombinedOutput()
	return strings.TrimPrefix(string(output), program), err // mysqld begins with its path
}

func (p Pin) hasVersion(reported string) bool {
	return strings.HasPrefix(versionPattern.FindString(reported)+".", p.Series+".")
}

func named(name string) (Pin, error) {
	for _, pin := range Pins() {
		if pin.Name == name {
			return pin, nil
		}
	}
	return Pin{}, fmt.Errorf("test/kit/counterparts/pins.txt has no pin %q", name)
}

// find looks in the cache, and then in the PATH.
func (p Pin) find() (*Counterpart, error) {
	folder := filepath.Join(cache(), p.Name)
	installed, err := os.ReadFile(filepath.Join(folder, "installed"))
	if err == nil && string(installed) == strings.Join(p.Packages, " ")+"\n" {
		jars, err := filepath.Glob(filepath.Join(folder, "jars", "*.jar"))
		return &Counterpart{Pin: p, Bin: filepath.Join(folder, "bin"), Jars: jars}, err
	}
	if program, err := exec.LookPath(p.program); err == nil {
		if reported, err := askVersion(program); err == nil && p.hasVersion(reported) {
			return &Counterpart{Pin: p, Bin: filepath.Dir(program)}, nil
		}
	}
	return nil, fmt.Errorf("needs %s. Run test/kit/counterparts/install %[1]s", p.Name)
}

// cache returns the folder that the script install uses.
func cache() string {
	base := filepath.Join(os.Getenv("HOME"), ".cache")
	if os.Geteuid() == 0 {
		base = "/var/cache"
	}
	return filepath.Join(cmp.Or(os.Getenv("XDG_CACHE_HOME"), base), "fencekv", "counterparts")
}
