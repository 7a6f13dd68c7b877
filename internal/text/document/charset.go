package document

import (
	"mime"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
)

// InUTF8 returns k with its text in UTF-8, if its content type declares a charset such as ISO-8859-1 or
// windows-1252. Valid UTF-8 stays as it is, because libraries declare their default without being asked.
func (k Key) InUTF8() Key {
	if k.ContentType == "" || utf8.Valid(k.Data) {
		return k
	}
	_, parameters, _ := mime.ParseMediaType(k.ContentType)
	declared := charsetNames.Replace(strings.ToLower(parameters["charset"]))
	for _, encoding := range charmap.All {
		if table, isTable := encoding.(*charmap.Charmap); isTable && charsetNames.Replace(strings.ToLower(table.String())) == declared {
			k.Data, _ = table.NewDecoder().Bytes(k.Data) // a table decodes every byte
			break
		}
	}
	return k
}

// charsetNames makes the spellings of a charset's name alike.
var charsetNames = strings.NewReplacer("-", "", "_", "", " ", "", "latin1", "iso88591", "latin-1", "iso88591", "cp125", "windows125")
