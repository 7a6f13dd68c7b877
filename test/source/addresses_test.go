package source

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// forwarded are the old addresses of pages that a release prints or publishes. Each has a page that
// only links to the new address. Nothing else is at the top of docs/, except for the index.
var forwarded = map[string]string{
	"docs/databases.md":  "an exception of the Java client 0.4.0",
	"docs/http.md":       "the OpenAPI description of 0.2.0",
	"docs/install.md":    "the systemd unit of 0.2.0",
	"docs/javascript.md": "the npm package of 0.2.0",
	"docs/link.md":       "the OpenAPI description of 0.2.0",
	"docs/openapi.md":    "the OpenAPI descriptions of 0.2.0 to 0.4.0",
	"docs/python.md":     "the Python packages of 0.2.0 to 0.4.0",
	"docs/templates.md":  "the help of render in 0.3.0 and 0.4.0",

	"docs/how-to/change-configuration.md": "the manual of 0.6.0",
}

// releasedAlerts are the alerts whose runbook_url a release has. Their pages stay if the rules go.
const releasedAlerts = `BackupOld CannotCommit CertificateEnding ChangeRefused ClockStepped ClusterMissing
	ConsumersBehind CredentialExpiring DiskFilling DiskLow DiskSlow IssuerFailing LateWrites LeaderFlapping
	LimitNear LogLinesDropped LoginsRefused MixedVersions NoBackups NoLeader NodeCutOff NodeDown NodeLagging
	NodeMissing QuotaNear RequestWindowShort RequestsFailing RolloutStuck SnapshotsFailing Unprotected
	JobOverdue JobRunsLong TwoClusters FilesLost`

// releasedPages are the pages in folders that releases name in their messages, packages and files for operators.
const releasedPages = `configure/exec-render configure/files configure/targets configure/templates develop/databases
	develop/javascript develop/lock develop/mysql develop/openapi develop/other-stores develop/postgres develop/publish
	develop/python how-to/cron operate/logs operate/monitoring operate/upgrade-older reference/cli reference/commands
	reference/errors reference/limits reference/rollouts reference/routes reference/trees setup/docker setup/encryption
	setup/endpoints setup/install setup/kubernetes setup/people setup/proxies`

// If this fails, a released program or alert sends its users to a page that is gone. TestLinks checks
// where the forwarding pages lead.
func TestPrintedAddresses(t *testing.T) {
	all := pages(t)
	for page, printer := range forwarded {
		if len(links(page, all[page])) != 1 {
			t.Errorf("%s names %s, so that page must exist and have one link, to its new address", printer, page)
		}
	}
	addresses := []string{"docs/README.md", "httpapi/wire/link/README.md"}
	for _, alert := range strings.Fields(releasedAlerts) {
		addresses = append(addresses, "docs/alerts/Fencekv"+alert+".md")
	}
	for _, page := range strings.Fields(releasedPages) {
		addresses = append(addresses, "docs/"+page+".md")
	}
	for _, page := range addresses {
		if _, err := os.Stat("../../" + page); err != nil {
			t.Errorf("a release names %s: %v", page, err)
		}
	}
}

// If this fails, the manual grows outside of its folders, or readers get to a page that only forwards.
func TestPagesAreInFolders(t *testing.T) {
	for page, text := range pages(t) {
		if path.Dir(page) == "docs" && page != "docs/README.md" && forwarded[page] == "" {
			t.Errorf("move %s into a folder of docs/, and list it in docs/README.md", page)
		}
		for _, link := range links(page, text) {
			if forwarded[link.file] != "" {
				t.Errorf("%s links to %s, which only forwards", page, link.file)
			}
		}
	}
}

// If this fails, a message, a comment or a file for operators names a page that has moved or is gone.
func TestAddressesInAllFiles(t *testing.T) {
	all, source := pages(t), os.DirFS("../..")
	address := regexp.MustCompile(`docs/[\w./-]+\.md(#[\w-]+)?`)
	// Files of releases keep their addresses, and so does the list above.
	skipped := []string{".git", "bin", "dist", "data", "test/compat/testdata", "test/source/addresses_test.go"}
	err := fs.WalkDir(source, ".", func(name string, entry fs.DirEntry, err error) error {
		skip := slices.Contains(skipped, name)
		if err == nil && skip && entry.IsDir() {
			return fs.SkipDir
		}
		if err != nil || skip || !entry.Type().IsRegular() {
			return err
		}
		text, err := fs.ReadFile(source, name)
		for _, written := range address.FindAll(text, -1) {
			page, anchor, _ := strings.Cut(string(written), "#")
			if all[page] == "" || forwarded[page] != "" || anchor != "" && !slices.Contains(anchors(all[page]), anchor) {
				t.Errorf("%s names %s, which has moved or does not exist", name, written)
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
