//go:build linux

package system

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/internal/local"
	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/page"
)

// If this fails, whoever is on call gets no alert for a bad change, or can't undo it as the page says.
// The test of the same name in test/ui uses the console instead of the commands.
func TestBadChangePage(t *testing.T) {
	t.Parallel()
	needTools(t, "nginx", "curl", "jq", "prometheus")
	free, err := local.FreeAddresses(3)
	if err != nil {
		t.Fatal(err)
	}
	sh := func(script string) string { return "```sh\n" + script + "\n```\n" }
	template := page.Blocks(readPage(t, "../examples/nginx/README"))[0].Text
	setup := fmt.Sprintf(`. "$2/test/system/testdata/shop.sh" "$2" %s %s`, strings.Join(free, " "), harness.Steady)
	text := readPage(t, "how-to/bad-change")
	for heading, events := range map[string]string{
		"## A consumer refuses an edit\n": `bad_edit; as prometheus fencekv doctor | grep 'refused a change of "shop/"'`,
		"## A rollout must stop\n":        "recovered; bake 1s",
		"## The pipeline has died\n":      "recovered; pipeline_exits 9 'aborted by oncall: downloads break'; bake 2s; pipeline_dies",
	} {
		if !strings.Contains(text, heading) {
			t.Fatalf("the page lacks %q", heading)
		}
		text = strings.Replace(text, heading, sh(events), 1)
	}
	followText(t, sh(setup)+text+sh("recovered"), "cat >nginx.tmpl <<'END'\n"+template+"END\n")
}
