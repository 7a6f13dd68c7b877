// Command release builds the archives, packages, jars, SBOMs and checksums of a release. Run it with
// make release and make check.
//
// The same commit and version always give the same bytes. Every time stamp is that of the commit, and
// nothing records a path, a user or a host.
package main

import (
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	module      = "github.com/fencekv/fencekv"
	mainPackage = "./cmd/fencekv"
	repository  = "../.."

	descriptionFile = "httpapi/openapi/openapi.yaml"
)

func main() {
	version := flag.String("version", "", "version such as 1.2.3 (default: the tag of the commit, or the number of the source)")
	platforms := flag.String("platforms", "linux/amd64 linux/arm64 darwin/amd64 darwin/arm64", "what to build for; host is this machine")
	out := flag.String("out", "dist", "directory for the files")
	apache := flag.String("apache", "/usr/share/common-licenses/Apache-2.0", "file with the text of the license")
	licences := flag.Bool("licences", false, "only list the licenses of the dependencies")
	flag.Parse()

	targets, err := parsePlatforms(*platforms)
	if err == nil {
		err = os.Chdir(repository)
	}
	if err == nil && *licences {
		err = listLicences(os.Stdout, targets)
	} else if err == nil {
		err = buildRelease(*version, *apache, *out, targets)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "release:", err)
		os.Exit(1)
	}
}

func buildRelease(version, apache, out string, platforms []platform) error {
	r, err := describeCommit(version)
	if err != nil {
		return err
	}
	if r.licence, err = os.ReadFile(apache); err != nil {
		return fmt.Errorf("the text of the license is missing: %w\nBuild on Debian, or name a copy of its file with APACHE=FILE", err)
	}
	if r.manualDir, err = os.MkdirTemp("", "fencekv-manuals"); err != nil {
		return err
	}
	defer os.RemoveAll(r.manualDir)
	if r.manPages, err = writeManuals(r.manualDir); err != nil {
		return err
	}
	if r.docs, err = listDocs(); err != nil {
		return err
	}
	description, err := os.ReadFile(descriptionFile)
	if err != nil {
		return err
	}
	files := map[string][]byte{"fencekv_" + r.version + "_openapi.yaml": description}
	if files["fencekv-"+r.version+".jar"], err = r.jar(); err != nil {
		return err
	}
	if files[r.starterName()], err = r.starter(); err != nil {
		return err
	}
	for _, p := range platforms {
		fmt.Printf("building %s for %s/%s\n", r.version, p.os, p.arch)
		if err := r.build(p, files); err != nil {
			return err
		}
	}
	var sums []byte
	for _, name := range slices.Sorted(maps.Keys(files)) {
		sums = fmt.Appendf(sums, "%x  %s\n", sha256.Sum256(files[name]), name)
		fmt.Println(filepath.Join(out, name))
	}
	files["SHA256SUMS"] = sums
	return writeFiles(out, files)
}

// release has the facts that all platforms share.
type release struct {
	version string // without a leading v
	commit  string
	date    time.Time
	licence []byte

	manualDir string // has the man pages and completion scripts
	manPages  []string
	docs      []string // paths in the repository
}

// describeCommit returns the release of the current commit. version may be empty.
func describeCommit(version string) (release, error) {
	head, err := output(exec.Command("git", "log", "-1", "--no-show-signature", "--format=%H %ct"))
	if err != nil {
		return release{}, err
	}
	commit, stamp, _ := strings.Cut(head, " ")
	seconds, err := strconv.ParseInt(stamp, 10, 64)
	if err != nil {
		return release{}, err
	}
	date := time.Unix(seconds, 0).UTC()
	if version == "" {
		tag, _ := output(exec.Command("git", "describe", "--tags", "--exact-match", "--match=v[0-9]*")) // fails without a tag
		if version, err = defaultVersion(tag); err != nil {
			return release{}, err
		}
	}
	if !regexp.MustCompile(`^v?\d+\.\d+\.\d+(-[0-9A-Za-z.]+)?$`).MatchString(version) {
		return release{}, fmt.Errorf("%q is not a version\nGive one like 1.2.3 or 1.2.3-rc.1", version)
	}
	changes, err := output(exec.Command("git", "status", "--porcelain"))
	if changes != "" {
		fmt.Fprintln(os.Stderr, "Some changes are not committed, so nobody else can reproduce this build.")
		commit += "+dirty"
	}
	return release{version: strings.TrimPrefix(version, "v"), commit: commit, date: date}, err
}

// build adds the files of one platform to files.
func (r release) build(p platform, files map[string][]byte) error {
	stage, err := os.MkdirTemp("", "fencekv-release")
	if err != nil {
		return err
	}
	defer os.RemoveAll(stage)

	deps, err := dependencies(p)
	if err != nil {
		return err
	}
	generated := map[string][]byte{"LICENSE": r.licence, noticesFile: notices(deps)}
	if err := writeFiles(stage, generated); err != nil {
		return err
	}
	binary := filepath.Join(stage, "fencekv")
	// The symbols stay in the binary, because vulnerability scanners need them.
	link := fmt.Sprintf("-ldflags=-w -X main.releaseVersion=%s -X main.releaseCommit=%s -X main.releaseDate=%s",
		r.version, r.commit, r.date.Format(time.RFC3339))
	if _, err := p.goCommand("build", "-trimpath", "-buildvcs=false", link, "-o", binary, mainPackage); err != nil {
		return err
	}

	name := fmt.Sprintf("fencekv_%s_%s_%s", r.version, p.os, p.arch)
	add := func(suffix string, write func() ([]byte, error)) {
		if err == nil {
			files[name+suffix], err = write()
		}
	}
	add(".cdx.json", func() ([]byte, error) { return r.sbom(binary, deps) })
	add(".tar.gz", func() ([]byte, error) { return r.archive(name, r.contents(p, stage)) })
	if p.os == "linux" {
		add(".deb", func() ([]byte, error) { return r.linuxPackage("deb", p, stage) })
		add(".rpm", func() ([]byte, error) { return r.linuxPackage("rpm", p, stage) })
	}
	return err
}

func writeFiles(dir string, files map[string][]byte) error {
	err := os.MkdirAll(dir, 0o755)
	for name, content := range files {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), content, 0o644))
	}
	return err
}

// output runs a command and returns what it printed.
func output(cmd *exec.Cmd) (string, error) {
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", cmd, err, &stderr)
	}
	return strings.TrimSpace(string(out)), nil
}
