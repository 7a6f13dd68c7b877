package buckets

import (
	"context"
	"net/url"
	"os"
	"strings"

	"gocloud.dev/blob/fileblob"
)

// fileURL returns address, and whether it is of a bucket of files. Then it has
// the settings added that link rests on: objects are written in the folder they
// will be in, and have no second file beside them.
func fileURL(address string) (string, bool, error) {
	parsed, err := url.Parse(address)
	if err != nil {
		return "", false, err
	}
	// The library also takes schemes like blob+file.
	if parsed.Scheme[strings.LastIndexByte(parsed.Scheme, '+')+1:] != fileblob.Scheme {
		return address, false, nil
	}
	query := parsed.Query()
	query.Set("no_tmp_dir", "true")
	query.Set("metadata", string(fileblob.MetadataDontWrite))
	parsed.RawQuery = query.Encode()
	return parsed.String(), true, nil
}

// link makes the object of a file the library has written and not yet closed:
// in one step of the file system, which fails with fs.ErrExist if there is one.
// The library's own last step is a look and a rename, between which another
// process may make the object and have it replaced. The content is flushed to
// disk first, so that a power failure cannot leave an object without it.
func link(ctx context.Context, file *os.File) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := file.Sync(); err != nil {
		return err
	}
	// The name is the object's own with ".<time>.tmp" behind it.
	object := strings.TrimSuffix(file.Name(), ".tmp")
	object = object[:strings.LastIndexByte(object, '.')]
	return os.Link(file.Name(), object)
}
