//go:build linux

package deploy

import (
	"debug/buildinfo"
	"debug/elf"
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/test/deploy/machine"
)

const apacheText = "/usr/share/common-licenses/Apache-2.0"

// makeRelease builds a release for this machine. It returns the path of its files without their suffix.
func makeRelease(t *testing.T, version string) string {
	t.Helper()
	machine.NeedTools(t, "make", "git", "javac", "mvn")
	if _, err := os.Stat(apacheText); err != nil {
		machine.Skip(t, "Debian's "+apacheText)
	}
	dist := t.TempDir()
	machine.Run(t, "env", "GOWORK=off", "make", "-C", machine.Path(t, "."), "release", "PLATFORMS=host", "VERSION="+version, "DIST="+dist)
	return filepath.Join(dist, "fencekv_"+version+"_linux_"+runtime.GOARCH)
}

// If this fails, users can't check what they download, or they get code without its licence.
func TestRelease(t *testing.T) {
	files := makeRelease(t, "1.2.3")
	dist, source, unpacked := filepath.Dir(files), machine.Path(t, "."), t.TempDir()
	machine.Run(t, "tar", "-C", unpacked, "--strip-components=1", "-xf", files+".tar.gz")
	binary := filepath.Join(unpacked, "fencekv")

	t.Run("checksums", func(t *testing.T) {
		got := machine.Run(t, "env", "-C", dist, "LC_ALL=C", "sha256sum", "--check", "SHA256SUMS")
		want := "fencekv-1.2.3.jar: OK\nfencekv-spring-boot-starter-1.2.3.jar: OK\n.cdx.json: OK\n.deb: OK\n.rpm: OK\n.tar.gz: OK\nfencekv_1.2.3_openapi.yaml: OK"
		if diff := cmp.Diff(want, strings.ReplaceAll(got, filepath.Base(files), "")); diff != "" {
			t.Error(diff)
		}
	})

	t.Run("version", func(t *testing.T) {
		got := strings.Join(strings.Fields(machine.Run(t, binary, "version")), " ")
		want := machine.Run(t, "env", "TZ=UTC", "git", "log", "-1", "--date=format-local:%FT%TZ", "--format=fencekv 1.2.3 commit %H date %cd")
		if !strings.HasPrefix(strings.Replace(got, "+dirty", "", 1), want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})

	t.Run("man pages and completions", func(t *testing.T) {
		machine.NeedTools(t, "dpkg-deb")
		installed := t.TempDir()
		machine.Run(t, "dpkg-deb", "--extract", files+".deb", installed)
		for _, share := range []string{unpacked + "/share/", installed + "/usr/share/"} {
			machine.Run(t, "zgrep", "fencekv release NAME LEASE", share+"man/man1/fencekv-release.1.gz")
			machine.Run(t, "grep", "__complete", share+"bash-completion/completions/fencekv")
		}
	})

	t.Run("manual", func(t *testing.T) {
		machine.NeedTools(t, "dpkg-deb")
		installed := t.TempDir()
		machine.Run(t, "dpkg-deb", "--extract", files+".deb", installed)
		checkManual(t, unpacked)
		checkManual(t, installed+"/usr/share/doc/fencekv")
	})

	t.Run("OpenAPI description", func(t *testing.T) {
		for _, file := range []string{dist + "/fencekv_1.2.3_openapi.yaml", unpacked + "/openapi.yaml"} {
			machine.Run(t, "cmp", source+"/httpapi/openapi/openapi.yaml", file)
		}
	})

	t.Run("jar", func(t *testing.T) { checkJar(t, dist+"/fencekv-1.2.3.jar") })
	t.Run("starter", func(t *testing.T) { checkStarter(t, dist+"/fencekv-spring-boot-starter-1.2.3.jar") })

	t.Run("static", func(t *testing.T) {
		file, err := elf.Open(binary)
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()
		if file.Section(".interp") != nil {
			t.Error("the binary needs a dynamic linker")
		}
	})

	t.Run("SBOM and licences name every module", func(t *testing.T) {
		info, err := buildinfo.ReadFile(binary)
		if err != nil {
			t.Fatal(err)
		}
		want := []string{"stdlib@v" + strings.TrimPrefix(info.GoVersion, "go")}
		for _, d := range info.Deps {
			want = append(want, d.Path+"@"+d.Version)
		}
		var sbom struct {
			Components []struct{ Name, Version string }
		}
		if err := json.Unmarshal([]byte(machine.Run(t, "cat", files+".cdx.json")), &sbom); err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, c := range sbom.Components {
			got = append(got, c.Name+"@"+c.Version)
		}
		slices.Sort(want)
		slices.Sort(got)
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("modules (-binary +SBOM):\n%s", diff)
		}
		notices := machine.Run(t, "cat", unpacked+"/THIRD-PARTY-LICENSES")
		for _, text := range append(want, "Mozilla Public License", "zstd/internal/xxhash/LICENSE") {
			if !strings.Contains(notices, text) {
				t.Errorf("THIRD-PARTY-LICENSES lacks %s", text)
			}
		}
		machine.Run(t, "cmp", apacheText, unpacked+"/LICENSE")
	})

	t.Run("reproducible", func(t *testing.T) {
		machine.NeedTime(t)
		// The second build has another path, time zone and Go settings. Its files have other times and modes.
		again := machine.Run(t, "sh", "-ec", `umask 077; cd "$2"
			tar -C "$1" --exclude=./bin --exclude=./dist -c . | tar -x --touch --no-same-permissions
			export TZ=Asia/Tokyo GOFLAGS="$GOFLAGS -tags=other" GOWORK=off GIT_OPTIONAL_LOCKS=0
			make release PLATFORMS=host VERSION=1.2.3 >&2
			cat dist/SHA256SUMS`, "sh", source, t.TempDir())
		if diff := cmp.Diff(machine.Run(t, "cat", dist+"/SHA256SUMS"), again); diff != "" {
			t.Errorf("checksums (-first +second):\n%s", diff)
		}
	})

	t.Run("rpm", func(t *testing.T) {
		machine.NeedRoot(t)
		machine.NeedTools(t, "rpm")
		needDebianImage(t)
		root, container := t.TempDir(), machine.Docker(t, "create", debianImage, "true")
		defer machine.Docker(t, "rm", container)
		machine.Run(t, "sh", "-exc", `docker export "$1" | tar -x -C "$2"; cd "$2"
			enabled=etc/systemd/system/multi-user.target.wants/fencekv.service
			rpm --root "$2" --nodeps --install "$3"
			cmp "$4" usr/share/doc/fencekv/LICENSE
			chroot . fencekv version
			chroot . systemctl enable fencekv
			test "$(chroot . stat -c %U:%a /var/lib/fencekv)" = fencekv:700
			touch var/lib/fencekv/data
			rpm --root "$2" --nodeps --reinstall "$3"
			test -L $enabled
			rpm --root "$2" --erase fencekv
			test ! -L $enabled
			test ! -e usr/bin/fencekv
			test ! -e usr/share/doc/fencekv
			test -e var/lib/fencekv/data`, "sh", container, root, files+".rpm", apacheText)
	})
}

// checkManual follows the links to pages and pictures in dir. It begins at the index, and where the
// alerts and the systemd unit send an operator.
func checkManual(t *testing.T, dir string) {
	t.Helper()
	queue := []string{"docs/README.md", "docs/setup/install.md", "docs/operate/runbook.md"}
	link := regexp.MustCompile(`\]\(([^:#)]+\.(?:md|png|svg))[#)]`)
	for i := 0; i < len(queue); i++ {
		text, err := os.ReadFile(filepath.Join(dir, queue[i]))
		if err != nil {
			t.Error(err)
		}
		for _, match := range link.FindAllSubmatch(text, -1) {
			if target := filepath.Join(filepath.Dir(queue[i]), string(match[1])); !slices.Contains(queue, target) {
				queue = append(queue, target)
			}
		}
	}
}
