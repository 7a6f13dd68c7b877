package locks

import (
	"os"
	"path/filepath"
	"testing"
	"time"
	_ "time/tzdata" // as in the command
)

// If this fails, a job's day begins at another time than that of date and cron.
func TestLocalZone(t *testing.T) {
	const refused = "refused"
	notZone := filepath.Join(t.TempDir(), "Berlin")
	if err := os.WriteFile(notZone, []byte("Europe/Berlin\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for value, want := range map[string]string{ // the offsets in January and July
		"":                            "+0000 +0000",
		":":                           "+0000 +0000",
		"utc":                         "+0000 +0000",
		"Z":                           "+0000 +0000",
		"UTC0":                        "+0000 +0000",
		"UTC+2":                       "-0200 -0200",
		"Europe/Berlin":               "+0100 +0200",
		":Europe/Berlin":              "+0100 +0200",
		"CET-1CEST":                   "+0100 +0200",
		"NZST-12NZDT,M9.5.0,M4.1.0/3": "+1300 +1200",
		"<+0530>-5:30":                "+0530 +0530",
		"Europe/Berln":                refused,
		"Europe":                      refused,
		"Etc/GMT+15":                  refused,
		"CEST":                        refused,
		"Local":                       refused,
		"+02:00":                      refused,
		"CET-1CEST,M3.5.0":            refused,
		notZone:                       refused,
		notZone + ".missing":          refused,
	} {
		t.Setenv("TZ", value)
		got := refused
		if zone, err := localZone(); err == nil {
			january := time.Date(2025, time.January, 15, 0, 0, 0, 0, zone)
			got = january.Format("-0700 ") + january.AddDate(0, 6, 0).Format("-0700")
		}
		if got != want {
			t.Errorf("TZ=%s: got %s, want %s", value, got, want)
		}
	}
}
