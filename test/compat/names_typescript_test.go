//go:build unix

package compat

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// compareTypeScript uses a value of each type of the release as one of today's type. After a finding,
// somebody's test double no longer compiles. Make the new member optional.
func compareTypeScript(t *testing.T, before, after build) (findings []string) {
	declarationsOf := func(source string) string {
		text, err := os.ReadFile(filepath.Join(source, "clients/javascript/fencekv.d.ts"))
		check(t, err)
		return string(text)
	}
	released, today := declarationsOf(before.source), declarationsOf(after.source)
	dir := t.TempDir()
	for name, text := range map[string]string{
		"released.d.ts": released,
		"today.d.ts":    today,
		"doubles.ts":    doublesOf(released, "today"),
		// This mistake shows that the test can fail.
		"mistake.d.ts": today + "\nexport interface Registration { planted(): void }\n",
		"planted.ts":   doublesOf(released, "mistake"),
	} {
		check(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	tsc := exec.Command(needTool(t, "tsc"), "--strict", "--noEmit", "--skipLibCheck", "--target", "es2022", "doubles.ts", "planted.ts")
	tsc.Dir = dir
	output, _ := tsc.CombinedOutput() // it fails for the planted mistake
	if !strings.Contains(string(output), "Property 'planted' is missing") {
		t.Fatalf("tsc has missed the planted mistake:\n%s", output)
	}
	for _, finding := range regexp.MustCompile(`(?m)^\S.*(\n .*)*`).FindAllString(string(output), -1) {
		if !strings.HasPrefix(finding, "planted.ts") {
			findings = append(findings, "typescript "+finding)
		}
	}
	return findings
}

// doublesOf returns a function for each released type, which converts it to that of another module.
// It leaves out classes, which get new methods.
func doublesOf(released, module string) string {
	var code strings.Builder
	fmt.Fprintf(&code, "import type * as released from './released';\nimport type * as now from './%s';\n", module)
	for _, match := range regexp.MustCompile(`(?m)^export (?:interface|type) (\w+)(<?)`).FindAllStringSubmatch(released, -1) {
		name := match[1]
		if match[2] != "" {
			name += "<string>"
		}
		fmt.Fprintf(&code, "(double: released.%s): now.%[1]s => double;\n", name)
	}
	return code.String()
}
