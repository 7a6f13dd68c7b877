package buckets

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"regexp"

	"gocloud.dev/gcerrors"
	"google.golang.org/api/googleapi"

	"github.com/fencekv/fencekv/client/buckets/internal/redact"
)

// occupied reports whether err, of a write that must create, says that there is
// such an object.
func occupied(err error) bool {
	switch gcerrors.Code(err) {
	case gcerrors.AlreadyExists, gcerrors.FailedPrecondition:
		return amazonCode(err) != conflictCode // the library reports both alike, but a conflict may leave no object
	default:
		return errors.Is(err, fs.ErrExist)
	}
}

// absent reports whether err says that there is no such object. The library's
// NotFound is not enough: it stands also for what Google forbids and for what
// Amazon keeps in an archive (both 403), and for a host whose name Azure's
// software cannot resolve.
func absent(err error) bool {
	if gcerrors.Code(err) != gcerrors.NotFound {
		return false
	}
	var google *googleapi.Error
	var amazon interface{ HTTPStatusCode() int }
	var name *net.DNSError
	switch {
	case errors.As(err, &google):
		return google.Code == http.StatusNotFound
	case errors.As(err, &amazon):
		return amazon.HTTPStatusCode() == http.StatusNotFound
	default:
		return !errors.As(err, &name)
	}
}

// providerError is an error of a provider's library, without the credentials that it quotes.
type providerError struct{ cause error }

// urlQuery matches a whole query, because Azure's token is one.
var urlQuery = regexp.MustCompile(`(https?://[^?"\s]*\?)[^"\s]+`)

func (e providerError) Error() string {
	return urlQuery.ReplaceAllString(redact.Credentials(e.cause.Error()), "${1}REDACTED")
}

func (e providerError) Unwrap() error { return e.cause }

// failure is fmt.Errorf for the errors of libraries.
func failure(format string, args ...any) error { return providerError{fmt.Errorf(format, args...)} }

// objectReader is an open object. A library may send more requests while it is read.
type objectReader struct{ io.ReadCloser }

func (r objectReader) Read(b []byte) (int, error) {
	n, err := r.ReadCloser.Read(b)
	if err != nil && err != io.EOF {
		err = providerError{err}
	}
	return n, err
}
