//go:build linux

package sql_test

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/test/kit/counterparts"
)

// If this fails, the health check of the JavaScript guide uses up connections, or misses an outage or its end.
func TestGuideChecksJavaScript(t *testing.T) {
	needGuideChecks(t)
	driver := counterparts.Chosen(t, "pg")
	if driver == nil {
		t.Skip("make suite NAME=matrix runs this")
	}
	libraries := filepath.Join(driver.Bin, "../lib") + "/"
	text, err := os.ReadFile(libraries + "node_modules/pg/package.json")
	check(t, err)
	var manifest struct{ Version string }
	check(t, json.Unmarshal(text, &manifest))
	driver.Met(t, manifest.Version)

	example := strings.Replace(guideExample(t, "javascript"), ":8080", `:" + process.env.PORT + "`, 1)
	guide := filepath.Join(t.TempDir(), "guide.mjs")
	check(t, os.WriteFile(guide, []byte("export async function start(kv) {\n"+example+"}\n"), 0o644))
	compareWithUnchecked(t, map[string]guideService{"node-postgres": {command: func() *exec.Cmd {
		cmd := exec.Command("node", "testdata/guide-checks-js/service.mjs")
		cmd.Env = append(os.Environ(), "CLIENT=../../clients/javascript/fencekv.js", "GUIDE="+guide, "LIBRARIES="+libraries)
		return cmd
	}}})
}
