package fsm_test

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/base32"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"iter"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"github.com/klauspost/compress/zstd"

	"github.com/fencekv/fencekv/internal/text/document"
)

// A node applies its log with the Go and the libraries of its own build. If a pin fails after an
// upgrade of those, two builds give one entry different results. Don't change what the test expects. Write the old
// behaviour into the rule that makes the call, or keep the old version.

// pin is the result of some library calls, as all builds must have it.
type pin struct {
	calls  string // separated by spaces
	result func() string
	want   string
}

var pins = []pin{
	{
		"strconv.ParseInt", func() string {
			return accepted(func(text string) bool { _, err := strconv.ParseInt(text, 10, 64); return err == nil },
				"0", "-0", "9223372036854775807", "9223372036854775808", "-9223372036854775808", "-9223372036854775809",
				"18446744073709551616", strings.Repeat("9", 1000))
		}, "yyy-y---",
	},
	{
		"strconv.ParseFloat", func() string {
			return accepted(fitsFloat, "1e308", "1e309", "-1e309", "1.7976931348623158e308", "1.7976931348623159e308",
				"1e-400", "0e999", "0.0e99999999999999999999", "1e99999999999999999999", "1e-99999999999999999999",
				"1e"+strings.Repeat("0", 900)+"1", "1E+308")
		}, "y--y-yyy-yyy",
	},
	{
		"strconv.ParseFloat", func() string {
			return digest(nearOverflow(), func(text string) any { return fitsFloat(text) })
		}, "f693b3f9b4802523",
	},
	{
		"strconv.ParseUint strconv.Atoi", func() string {
			return digest(allTexts("019afF+-_x ", 4), func(text string) any {
				slot, err := strconv.ParseUint(text+"0000000", 10, 31)
				marks, _ := strconv.ParseUint(text+"0000000000000", 16, 64)
				joined, _ := strconv.Atoi(text)
				return fmt.Sprint(slot, err == nil, marks, joined)
			})
		}, "7a4ab495051c6a86",
	},
	{
		"strconv.FormatInt strconv.FormatUint strconv.Itoa fmt.Sprintf", func() string {
			return fmt.Sprintf("%s %s %s=%d", strconv.FormatInt(999, 10), strconv.FormatUint(math.MaxUint64, 16), strconv.Itoa(10), math.MinInt64)
		}, "999 ffffffffffffffff 10=-9223372036854775808",
	},
	{
		"json.Valid", func() string {
			nested := func(depth int) string { return strings.Repeat("[", depth) + strings.Repeat("]", depth) }
			return accepted(func(text string) bool { return json.Valid([]byte(text)) },
				nested(10_000), nested(10_001), `{"a":1,"a":2}`, `["\ud800"]`, `["\udc00\ud800"]`, `["\u0000"]`, `["\u12"]`, `["\x41"]`,
				`["\/"]`, "[\"\t\"]", "[\"\x7f\"]", `[1e999]`, `[-0]`, `[NaN]`, "\ufeff[]", "\v[]", "\u00a0[]", "[]\r\n", "[]//", "null", "nul", "")
		}, "y-yyyy--y-yyy----y-y--",
	},
	{
		"json.Valid", func() string {
			return digest(allTexts(`[]{}",:01-.e\ `, 5), func(text string) any { return json.Valid([]byte(text)) })
		}, "07886e9c580506a8",
	},
	{
		"utf8.Valid utf8.ValidString strings.ContainsFunc strings.ContainsRune", func() string {
			const edges = "\x00\x7f\x80\x8f\x90\x9f\xa0\xbf\xc0\xc1\xc2\xdf\xe0\xed\xef\xf0\xf4\xf5"
			isC1 := func(r rune) bool { return r >= 0x7f && r < 0xa0 }
			return digest(allTexts(edges, 4), func(text string) any {
				return [...]bool{utf8.Valid([]byte(text)), utf8.ValidString(text), strings.ContainsFunc(text, isC1), strings.ContainsRune(text, 0)}
			})
		}, "2137122ae4da7f58",
	},
	{
		// Content types are compared with texts in ASCII, so new letters of Unicode matter only if they become one.
		"strings.ToLower", func() string {
			return runesWith(func(text string) bool { return len(strings.ToLower(text)) == 1 && strings.ToLower(text) != text })
		}, `"ABCDEFGHIJKLMNOPQRSTUVWXYZ\u0130\u212a"`,
	},
	{
		"strings.EqualFold", func() string {
			letters := strings.Split("aplictonjs/", "") // those of application/json
			return runesWith(func(text string) bool {
				return slices.ContainsFunc(letters, func(letter string) bool { return strings.EqualFold(text, letter) })
			})
		}, `"/ACIJLNOPSTacijlnopst\u017f"`,
	},
	{"strings.TrimSpace", func() string { return runesWith(func(text string) bool { return strings.TrimSpace(text) == "" }) }, spaces},
	{"bytes.TrimSpace", func() string {
		return runesWith(func(text string) bool { return len(bytes.TrimSpace([]byte(text))) == 0 })
	}, spaces},
	{
		// The patterns are those of package document, so this pins the whole rule by which a key keeps its type.
		"lazy.Regexp", func() string {
			return digest(allTexts("019_.-+eExob\n", 4), func(text string) any {
				return typesAfter(text, "number", "") + typesAfter(text, "", "text/plain;charset=x")
			})
		}, "1e7b97c387d6c6d8",
	},
	{
		"lazy.Regexp", func() string {
			return digest(variants("2030-01-02T03:04:05.6+07:00", "2030-01-02 03:04:05z", "03:04:05", "True", "false"), func(text string) any {
				return typesAfter(text, "date", "") + typesAfter(text, "boolean", "")
			})
		}, "60ed4a65c9cfacb6",
	},
	{
		"sha256.Sum256 base32.StdEncoding", func() string {
			sum := sha256.Sum256([]byte("abc"))
			return base32.StdEncoding.EncodeToString(sum[:])
		}, "XJ4BNP4PAHH6UQKBIDPF3LRCEOYAGYNDSYLXVHFUCD7WD4QACWWQ====",
	},
	{
		"sha256.New", func() string {
			hash := sha256.New()
			hash.Write([]byte("a"))
			hash.Write([]byte("bc"))
			return fmt.Sprintf("%x", hash.Sum(nil))
		}, "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad",
	},
	{
		"crc32.MakeTable crc32.Castagnoli crc32.Checksum crc32.Update", func() string {
			table := crc32.MakeTable(crc32.Castagnoli)
			return fmt.Sprintf("%x", crc32.Update(crc32.Checksum([]byte("1234"), table), table, []byte("56789")))
		}, "e3069283",
	},
	{
		"binary.AppendUvarint binary.AppendVarint binary.BigEndian binary.LittleEndian", func() string {
			data := binary.AppendVarint(binary.AppendUvarint(nil, 300), -65)
			return fmt.Sprintf("%x", binary.LittleEndian.AppendUint16(binary.BigEndian.AppendUint64(data, 1), 1))
		}, "ac02810100000000000000010100",
	},
	{
		"binary.Uvarint binary.Varint", func() string {
			return digest(allTexts("\x00\x01\x02\x80\xff", 3), func(text string) any {
				short, length := binary.Varint([]byte(text))
				long, longLength := binary.Uvarint([]byte(strings.Repeat("\xff", 8) + text))
				return fmt.Sprint(short, length, long, longLength)
			})
		}, "81a92fa4c7278a81",
	},
	{
		// An unstable sort may order equal items in any way. So the rules use it only where that makes no difference.
		"slices.SortStableFunc slices.MinFunc slices.BinarySearchFunc", func() string {
			byLetter := func(a, b string) int { return cmp.Compare(a[0], b[0]) }
			items := []string{"b1", "a1", "b2", "a2"}
			least := slices.MinFunc(items, byLetter)
			slices.SortStableFunc(items, byLetter)
			place, _ := slices.BinarySearchFunc(items, "b", byLetter)
			return fmt.Sprint(least, items, place)
		}, "a1[a1 a2 b1 b2] 2",
	},
	{
		// Each node unpacks the image of a restore itself, and refuses one that it can't read.
		"zstd.NewReader zstd.WithDecoderMaxWindow zstd.WithDecoderConcurrency", func() string {
			const start, block, skippable = "\x28\xb5\x2f\xfd", "\x09\x00\x00a", "\x50\x2a\x4d\x18\x00\x00\x00\x00"
			const frame = start + "\x00\x00" + block
			return accepted(unpacks, frame, frame+frame, frame+skippable, frame+"x", frame[:len(frame)-1],
				start+"\x00\x78"+block, start+"\x00\x79"+block, // windows of 32 and 36 MiB
				start+"\x08\x00"+block, start+"\x20\x02"+block, start+"\x04\x00"+block+"0000") // a reserved bit, a wrong size and checksum
		}, "yyy--y----",
	},
}

const spaces = `"\t\n\v\f\r \u0085\u00a0\u1680\u2000\u2001\u2002\u2003\u2004\u2005\u2006\u2007\u2008\u2009\u200a\u2028\u2029\u202f\u205f\u3000"`

// If this fails, nodes of two builds store different values for one entry of the log.
func TestLibraryResults(t *testing.T) {
	for _, p := range pins {
		if got := p.result(); got != p.want {
			t.Errorf("%s: got %s, want %s", p.calls, got, p.want)
		}
	}
}

// nearOverflow yields numbers of many lengths on both sides of the largest float.
func nearOverflow() iter.Seq[string] {
	one := big.NewInt(1)
	limit := new(big.Int).Sub(new(big.Int).Lsh(one, 1024), new(big.Int).Lsh(one, 970)) // it rounds to infinity
	starts := []string{"1", "9", limit.String(), new(big.Int).Sub(limit, one).String()}
	var all []string
	for _, length := range []int{1, 17, 19, 20, 308, 309, 310, 767, 799, 800, 801, 900, 980} {
		for _, start := range starts {
			for _, filler := range []string{"0", "9"} {
				digits := (start + strings.Repeat(filler, length))[:length]
				for magnitude := 308; magnitude <= 310; magnitude++ {
					all = append(all, fmt.Sprint(digits, "e", magnitude-length), fmt.Sprint("0.00", digits, "e", magnitude+2))
				}
			}
		}
	}
	return slices.Values(all)
}

func fitsFloat(text string) bool {
	_, err := strconv.ParseFloat(text, 64)
	return err == nil
}

func unpacks(frames string) bool {
	r, err := zstd.NewReader(strings.NewReader(frames), zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(32<<20))
	if err != nil {
		return false
	}
	defer r.Close()
	_, err = r.WriteTo(new(bytes.Buffer))
	return err == nil
}

// typesAfter returns the kind and the content type that text gets in place of the value 1 with a kind.
func typesAfter(text, kind, contentType string) string {
	stored := document.Key{Data: []byte(text), ContentType: contentType}.Replacing(document.Key{Data: []byte("1"), Kind: kind})
	return stored.Kind + "," + stored.ContentType + ";"
}

// accepted returns a y for each input that passes, and a dash for each other.
func accepted(passes func(string) bool, inputs ...string) string {
	marks := bytes.Repeat([]byte("-"), len(inputs))
	for i, input := range inputs {
		if passes(input) {
			marks[i] = 'y'
		}
	}
	return string(marks)
}

// runesWith returns all characters of Unicode that pass, in quotes.
func runesWith(passes func(string) bool) string {
	var found []rune
	for r := range unicode.MaxRune + 1 {
		if passes(string(r)) {
			found = append(found, r)
		}
	}
	return strconv.QuoteToASCII(string(found))
}

// digest returns a checksum of the results for all inputs.
func digest(inputs iter.Seq[string], result func(string) any) string {
	sum := sha256.New()
	for input := range inputs {
		_, _ = fmt.Fprintln(sum, result(input)) // a hash never fails
	}
	return fmt.Sprintf("%.8x", sum.Sum(nil))
}

// allTexts yields all texts of up to most bytes of an alphabet.
func allTexts(alphabet string, most int) iter.Seq[string] {
	return func(yield func(string) bool) {
		if !yield("") || most == 0 {
			return
		}
		for shorter := range allTexts(alphabet, most-1) {
			for i := range len(alphabet) {
				if !yield(shorter + alphabet[i:i+1]) {
					return
				}
			}
		}
	}
}

// variants yields each sample with any byte in each place, and cut off after that byte.
func variants(samples ...string) iter.Seq[string] {
	var all []string
	for _, sample := range samples {
		for place := range len(sample) {
			for b := range 256 {
				start := sample[:place] + string([]byte{byte(b)})
				all = append(all, start, start+sample[place+1:])
			}
		}
	}
	return slices.Values(all)
}
