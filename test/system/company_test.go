//go:build linux

package system

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/page"
)

const typedPassword = " open sesame"

// environmentsPromises tries what the guide says of a bad value in production, and of on-call.
const environmentsPromises = `
$ sed -i.bak 's/timeout: 10/timeout: 0/' environments/prod.yaml
$ fencekv apply prod.target.yaml   # fails
…
stage 1 of 3: one consumer of each service
fencekv: the rollout failed: … refused the values: …
the old values are back in the store
rolled back: 6 of 6 consumers healthy
$ mv environments/prod.yaml.bak environments/prod.yaml
$ become oncall && fencekv history cfg/prod/web/ --limit 1
REVISION  WRITTEN  AUTHOR  REASON  KEYS
…  release  Prepare for the sale  update db/pool
…
$ fencekv rollback cfg/prod/web/ --yes --reason 'the database is overloaded'
…
$ fencekv rollout status cfg/prod/web/ --watch
…
state  healthy: 2 of 2 consumers healthy
…
`

// companyPromises tries what the guides say without showing it, and pipeline.sh. SOPS stands for their recipe.
const companyPromises = `
$ true | fencekv put secrets/prod/api/webhook/key -   # fails
fencekv: standard input is empty. …
$ fencekv put secrets/prod/api/webhook/key ''   # fails
fencekv: schema violation: …
$ test "$(fencekv get secrets/prod/api/webhook/key)" = '` + typedPassword + `'
$ echo 'smtp: whole' >web.sops.yaml; sops() { sh -c "${3/'{}'/$2}"; }; SOPS
…
plan: 1 to add, 0 to update, 0 to delete
…
rolled out: 2 of 2 consumers healthy
$ fencekv get secrets/prod/web/db/password@v1   # fails
fencekv: the store has no version v1 …
$ for who in review stage release staging-web prod-api; do \
    become $who; fencekv get secrets/prod/web/db/password; done 2>&1 | grep -c 'fencekv: forbidden'
5
$ sed -i.bak '0,/prefix: cfg/s//prefix: secrets/' access.yaml
$ become review && fencekv diff staging.target.yaml
…
$ fencekv access apply access.yaml --dry-run
…
$ export BAKE=0s; ./pipeline.sh review   # fails
…
fencekv: this plan would revert a hotfix. Nothing was changed
…
$ echo 'db: {user: web, pool: 4}' >config/web.yaml; ./pipeline.sh review
…
+ review secrets/ = "read"
…
$ fencekv access apply access.yaml   # fails
fencekv: forbidden: …
$ mv access.yaml.bak access.yaml
$ become stage && fencekv put cfg/prod/web/db/pool 1   # fails
fencekv: forbidden: …
$ become release && ./pipeline.sh release retry   # fails
…cfg/prod/ has changed since…
$ sed -i.bak 's/timeout: 30/timeout: 0/' config/defaults.yaml
$ become stage && ./pipeline.sh stage 'A bad default'   # fails
…
rolled back: 3 of 3 consumers healthy
$ test ! -e prod.plan && mv config/defaults.yaml.bak config/defaults.yaml
$ sed -i s/sandbox/sandbox2/ environments/staging.yaml
$ sed -i 's/timeout: 10/timeout: 20/' environments/prod.yaml
$ ./pipeline.sh stage 'Both files' && become release && BAKE=1s ./pipeline.sh release $'Both\n\nfiles'
…
stage 1 of 3: one consumer of each service
3 of 3 consumers in this stage healthy, 3 in later stages, baking for 1s
…
rolled out: 6 of 6 consumers healthy
$ grep -h timeout=20 demo/run/prod-*-2.log; tail -n 1 demo/run/staging-api-1.log
timeout=20 payments=https://pay.example/
Settings(timeout=20, host='db.prod.example', pool=4)
timeout=20 threads=2
timeout=30 payments=https://sandbox2.pay.example/
$ ./pipeline.sh release again
…
$ echo 'port: 80' >config/shop.yaml
$ become stage && ./pipeline.sh stage 'A new service' && fencekv get cfg/staging/shop/port
…
80
$ web=$(pgrep -P $(jobs -p) -f web.py); kill -STOP $web
$ ps -Lo state= $web | sort -u   # repeat until paused, so that any thread may get the next signal
T
$ kill $web; kill -CONT $web; while kill -0 $web 2>/dev/null; do sleep 0.1; done
$ kill $(jobs -p); wait
…
$ become oncall && fencekv rollout status cfg/
state  unwatched: no consumer reports
…
`

// If this fails, a company that follows the guides can't release a change, gives a bad one to all
// instances, or leaks a password.
func TestCompany(t *testing.T) {
	t.Parallel()
	needTools(t, "jq", "openssl", "python3", "node")
	c := startCompany(t)
	environments := between(t, readPage(t, "how-to/your-service"), companyHeading, releasesHeading)
	secrets := editedPage(t, "how-to/secrets", "read -rs password", "read -rs password <<<'"+typedPassword+"'")

	setup := page.Steps(strings.Join(page.Code(page.Section(environments, companyHeading), "console"), ""))
	if len(setup) != 9 {
		t.Errorf("the setup has %d commands, and the example's README promises nine", len(setup))
	}
	for _, step := range regexp.MustCompile(`(?:run:|\.sh| ) (fencekv .*\n)`).FindAllStringSubmatch(c.read("github-workflow.yaml"), -1) {
		if !strings.Contains(environments+companyPromises, step[1]) {
			t.Errorf("nothing tries this step of the workflow: %s", step[1])
		}
	}

	c.follow(environments+consoleBlock(environmentsPromises), "prod.target.yaml")
	c.checkOnlyCanariesLogged("timeout must be positive")
	c.follow(secrets, "web-passwords.target.yaml")
	c.checkOnlyCanariesLogged("the database refuses the password")
	for _, code := range []string{"values_written", "values_erased"} {
		query := `jq -r 'select(.principal == "security" and .keys == ["secrets/prod/web/db/password"]) | .code' /var/log/fencekv/audit.log`
		harness.Await(t, "an audit log to have "+code, func() bool { return strings.Contains(c.onAll(query), code) })
	}
	refusals := `jq -c 'select(.code == "forbidden") | [.principal, .key]' /var/log/fencekv/audit.log`
	harness.Await(t, "an audit log to have the attempt of oncall", func() bool {
		return strings.Contains(c.onAll(refusals), `["oncall","secrets/prod/web/db/password"]`)
	})
	recipe := strings.TrimSpace(page.Code(secrets, "bash")[0])
	c.follow(consoleBlock(strings.ReplaceAll(companyPromises, "SOPS", recipe)), "")
	if note := regexp.MustCompile(`.* without a health check.*`).FindString(c.reader.terminals[""].shown()); note != "" {
		t.Errorf("the example doesn't teach the health check: %s", note)
	}
	c.checkNoLeak("made-up-for-", typedPassword, strings.TrimSpace(c.read("demo/run/db.prod.example")))
}

// exampleCompany is examples/company on the computer of a cluster's administrator.
type exampleCompany struct {
	*harness.Production
	t      *testing.T
	reader *pageReader
}

func startCompany(t *testing.T) *exampleCompany {
	p := harness.StartProduction(t)
	tree, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	p.Operator.Run(bashArray("tree", tree) + `ln -s "$tree/clients" .
tar -C "$tree" -c --exclude credentials --exclude run package.json examples/company | tar -x`)
	t.Cleanup(func() {
		if t.Failed() {
			logs, _ := p.Operator.Try("tail examples/company/demo/run/*.log")
			t.Log(logs)
		}
	})
	reader := &pageReader{t: t, dir: p.Operator.Home, enter: p.Operator.Argv(), terminals: map[string]*pageTerminal{}}
	return &exampleCompany{Production: p, t: t, reader: reader}
}

// follow runs a guide, whose YAML quotes the file target.
func (c *exampleCompany) follow(text, target string) {
	var query string // of the audit logs
	for _, block := range page.Blocks(text) {
		switch block.Language {
		case "console":
			c.reader.steps = page.Steps(block.Text)
			c.reader.follow(len(c.reader.steps), os.Environ())
		case "yaml":
			c.checkQuote(target, block.Text)
		case "json":
			c.checkQuote("secrets.schema.json", block.Text)
		case "bash": // companyPromises runs it
		case "sh":
			query = block.Text
		case "":
			for line := range strings.Lines(block.Text) {
				harness.Await(c.t, "an audit log to have "+line, func() bool { return strings.Contains(c.onAll(query), line) })
			}
		default:
			c.t.Errorf("no test checks this block:\n%s", block.Text)
		}
	}
}

func (c *exampleCompany) checkQuote(file, quote string) {
	if !strings.Contains(stableWords(c.read(file)), stableWords(quote)) {
		c.t.Errorf("%s lacks what the guide quotes:\n%s", file, quote)
	}
}

// checkOnlyCanariesLogged allows a service that never saw the change, because the first refusal undoes it.
func (c *exampleCompany) checkOnlyCanariesLogged(refusal string) {
	found := false
	for _, service := range []string{"web", "api", "worker"} {
		first := strings.Contains(c.read("demo/run/prod-"+service+"-1.log"), refusal)
		second := strings.Contains(c.read("demo/run/prod-"+service+"-2.log"), refusal)
		if first && second {
			c.t.Errorf("both instances of %s have logged %q", service, refusal)
		}
		found = found || first || second
	}
	if !found {
		c.t.Errorf("no instance has logged %q", refusal)
	}
}

func (c *exampleCompany) checkNoLeak(passwords ...string) {
	for place, content := range map[string]string{
		"an audit log":            c.onAll("cat /var/log/fencekv/audit.log"),
		"a plan or a service log": c.Operator.Run("cd examples/company; cat *.plan demo/run/*.log"),
		"the terminal":            c.reader.terminals[""].shown(),
	} {
		for _, password := range passwords {
			if strings.Contains(content, password) {
				c.t.Errorf("%s has the password %q", place, password)
			}
		}
	}
}

func (c *exampleCompany) read(file string) string { return c.Operator.Read("examples/company/" + file) }

// onAll returns what a script prints on the machines of all nodes.
func (c *exampleCompany) onAll(script string) (printed string) {
	for _, n := range c.Nodes {
		printed += n.Machine.Run(script) + "\n"
	}
	return printed
}
