package locks

import (
	"encoding/binary"
	"errors"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/fencekv/fencekv/internal/text/lazy"
)

var errNoZone = errors.New("no such time zone")

// beginsLikeRule matches the abbreviation and the offset with which a rule of POSIX begins. Package time would also
// take a misspelled name such as Etc/GMT+15 for those.
var beginsLikeRule = lazy.Regexp(`^([A-Za-z]{3,}|<[A-Za-z0-9+-]{3,}>)[-+]?\d`)

// localZone returns the zone that TZ gives by its name, its file or its rule. time.Local knows no rules, and is UTC
// for each value that it can't read.
func localZone() (*time.Location, error) {
	value, isSet := os.LookupEnv("TZ")
	if !isSet {
		return time.Local, nil
	}
	name := strings.TrimPrefix(value, ":")
	switch {
	case name == "Local": // only Go has that name
		return nil, errNoZone
	case slices.Contains([]string{"UTC", "GMT", "Z"}, strings.ToUpper(name)): // in any spelling, these mean what they get
		return time.UTC, nil
	case strings.HasPrefix(name, "/"):
		return zoneOfFile(name)
	}
	zone, err := time.LoadLocation(name)
	if err != nil && beginsLikeRule().MatchString(name) {
		return zoneOfRule(name)
	}
	return zone, err
}

func zoneOfFile(path string) (*time.Location, error) {
	data, err := os.ReadFile(path)
	if path == "/etc/localtime" && errors.Is(err, os.ErrNotExist) { // as without TZ, such a machine is in UTC
		return time.UTC, nil
	}
	if err != nil {
		return nil, err
	}
	return time.LoadLocationFromTZData(path, data)
}

// zoneOfRule returns the zone of a rule such as CET-1CEST,M3.5.0,M10.5.0/3. Package time reads rules only at the end
// of a zone's file, so this makes the smallest such file, as RFC 8536 describes it.
func zoneOfRule(rule string) (*time.Location, error) {
	const invalid = "?"                                       // the abbreviation of the file's only offset, which is used if the rule can't be read
	block := append([]byte("TZif2"), make([]byte, 15+4*4)...) // reserved bytes, and four tables without entries
	block = binary.BigEndian.AppendUint32(block, 1)           // offsets
	block = binary.BigEndian.AppendUint32(block, uint32(len(invalid)+1))
	block = append(block, "\x00\x00\x00\x00\x00\x00"+invalid+"\x00"...)
	// A file has its block twice, for times of 32 and of 64 bits.
	zone, err := time.LoadLocationFromTZData(rule, []byte(strings.Repeat(string(block), 2)+"\n"+rule+"\n"))
	if err != nil {
		return nil, err
	}
	if abbreviation, _ := time.Now().In(zone).Zone(); abbreviation == invalid {
		return nil, errNoZone
	}
	return zone, nil
}
